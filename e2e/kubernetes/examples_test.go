//go:build e2e

package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const clientsGuide, migrationGuide = "kubernetes-clients.md", "kubernetes-migration.md"

var fencedCode = regexp.MustCompile("(?s)(\n *)```\\w+(\n.*?)\n *```")

// pageExample returns the first code block of a guide that contains text, with the test cluster's image and addresses.
func pageExample(t *testing.T, guide, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/" + guide)
	errtest.Must(t, err)
	for _, block := range fencedCode.FindAllStringSubmatch(string(page), -1) {
		if indent, code := block[1], block[2]; strings.Contains(code, text) {
			return strings.NewReplacer(indent, "\n", "redis:8.0", "localhost/redis:8", "10.20.0.0/16", "198.51.100.0/24",
				"redis.example.com", outsideHost, "shop-public", "public").Replace(code)
		}
	}
	t.Fatalf("%s has no example with %q", guide, text)
	return ""
}

// applyExamples applies the migration guide's resource, with the fields of the client guide's examples that contain texts.
func (g *group) applyExamples(texts ...string) {
	g.t.Helper()
	parts := []string{pageExample(g.t, migrationGuide, "kind: RedisGroup")}
	for _, text := range texts {
		parts = append(parts, strings.TrimPrefix(pageExample(g.t, clientsGuide, text), "\nspec:"))
	}
	errtest.Must(g.t, cluster.Apply(g.t.Context(), strings.Join(parts, ""), "--namespace="+g.namespace))
}

// runExample runs a script outside the cluster, and checks that it prints want.
func (g *group) runExample(script, want string) {
	g.t.Helper()
	const setup = `PATH=$PWD/../../bin:$PATH; dir=$(mktemp -d); trap 'rm -r "$dir"' EXIT; cd "$dir"
		cp "$KUBECONFIG" config; KUBECONFIG=$dir/config; kubectl config set-context --current --namespace="$0"`
	cmd, err := cluster.Command(g.t.Context(), "timeout", fmt.Sprint(timeout.Seconds()), "bash", "-ec", setup+script, g.namespace)
	errtest.Must(g.t, err)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		g.t.Errorf("want %q from%s\ngot %v:\n%s", want, script, err, out)
	}
}

// startPlainPod starts a pod with the Redis image. fields is YAML for its container.
func (g *group) startPlainPod(name, labels, fields string) {
	g.t.Helper()
	errtest.Must(g.t, cluster.Apply(g.t.Context(), fmt.Sprintf(`
apiVersion: v1
kind: Pod
metadata: {name: %s, labels: {%s}}
spec:
  terminationGracePeriodSeconds: 0
  securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: main
    image: localhost/redis:8
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    %s`, name, labels, strings.ReplaceAll(fields, "\n", "\n    ")), "--namespace="+g.namespace))
	g.kubectl("wait pod/%s --for=condition=Ready --timeout=%s", name, timeout)
}

// enforcePolicy applies NetworkPolicies, and enforces them until remove is called.
func (g *group) enforcePolicy(manifest string) (remove func()) {
	errtest.Must(g.t, cluster.Apply(g.t.Context(), manifest, "--namespace="+g.namespace))
	var enforcer sync.WaitGroup
	ctx, stop := context.WithCancel(g.t.Context())
	enforcer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			if err := cluster.EnforcePolicies(ctx); err != nil && ctx.Err() == nil {
				g.t.Error(err)
				return
			}
		}
	})
	return undo(g.t, func() {
		stop()
		enforcer.Wait()
		g.kubectl("delete networkpolicies --all")
		errtest.Must(g.t, cluster.EnforcePolicies(context.Background()))
	})
}

// checkReach checks which addresses a pod can connect to.
func (g *group) checkReach(pod string, allowed map[string]bool) {
	g.t.Helper()
	for address, want := range allowed {
		connect := func() error {
			_, err := tryKubectl("--namespace=%s exec %s -- redis-cli -t 1 -u redis://%s PING", g.namespace, pod, address)
			if strings.Contains(fmt.Sprint(err), `got "H" as reply`) { // an HTTP port
				return nil
			}
			return err
		}
		if want {
			g.await(connect)
		} else if err := connect(); !strings.Contains(fmt.Sprint(err), "timed out") {
			g.t.Errorf("%s was not kept from %s: %v", pod, address, err)
		}
	}
}

// The examples of the migration and client guides, on one resource that is created under the guide's NetworkPolicy.
func TestClientExamples(t *testing.T) {
	const idle = "command: [sleep, infinity]"
	g, monitoring := newGroup(t), newGroup(t)
	removePolicy := g.enforcePolicy(strings.Replace(pageExample(t, clientsGuide, "kind: NetworkPolicy"),
		"name: monitoring", "name: "+monitoring.namespace, 1))
	g.kubectl("create secret generic old-redis --from-literal=redis-password=old")
	g.startPlainPod("old", "app: old", `command: [redis-server, --requirepass, old, --rename-command, FLUSHALL, ""]`)
	g.kubectl("expose pod/old --name=old-redis-master --port=6379")
	g.checkReach("old", map[string]bool{"old-redis-master:6379": true})
	g.kubectl("exec old -- redis-cli -a old SET cart imported")
	g.applyExamples()
	monitoring.startPlainPod("prometheus", `shop-client: "true"`, idle)
	g.kubectl("wait redisgroup/shop --for=condition=Ready --timeout=%s", timeout)
	g.runExample("\nkubectl exec old -- redis-cli -a old SET cart late", "NOREPLICAS")

	g.startPlainPod("app", `shop-client: "true"`, idle+pageExample(t, clientsGuide, "REDIS_URL"))
	g.checkReach("app", map[string]bool{"shop:6379": true, "shop:6380": true, "shop-0:6379": false})
	g.runExample(`
		kubectl redfleet shop failover --yes --wait
		kubectl exec app -- sh -c 'redis-cli -u "$REDIS_URL" GET cart'`, "imported")
	g.runExample(`
		kubectl exec app -- sh -c 'redis-cli -u "$REDIS_URL" FLUSHALL'
		kubectl exec old -- redis-cli -a old CONFIG SET min-replicas-to-write 0`+
		pageExample(t, migrationGuide, "--cut-over"), "imported 1 key")
	g.checkReach("old", map[string]bool{"shop:6379": false, "shop-0:26379": false, "shop-0:6480": false})
	proxy := g.kubectl("get pods %s --output=jsonpath={.items[0].status.podIP}", proxyPods)
	monitoring.checkReach("prometheus",
		map[string]bool{"shop-0." + g.namespace + ":6480": true, proxy + ":6481": true, proxy + ":7379": false})

	g.applyExamples("type: LoadBalancer")
	g.kubectl("wait --for=create service/shop-external --timeout=%s", timeout)
	// A node serves as the load balancer, because kube-proxy implements its address.
	g.kubectl(`patch service/shop-external --subresource=status --patch={"status":{"loadBalancer":{"ingress":[{"ip":%q}]}}}`,
		outsideAddress)
	g.runExample(pageExample(t, clientsGuide, "redis-cli"), "PONG")
	removePolicy()
	g.checkReach("old", map[string]bool{"shop-0:6480": true})

	g.checkCertificateExample()

	g.applyExamples("type: NodePort", "names:", "proxyResources:")
	g.await(func() error {
		if uri := g.secret("external-uri"); !strings.HasSuffix(uri, "@nodes.example.com:30379") {
			return fmt.Errorf("the URI is %q", uri)
		}
		return g.pinger(&tls.Config{RootCAs: g.clientTLS().RootCAs}, "cache.example.com")()
	})
}

// The quickstart's resource refuses plaintext, and the client guide's pod connects to it with only the CA.
func TestQuickstartExample(t *testing.T) {
	g := newGroup(t)
	_, manifest, _ := strings.Cut(pageExample(t, "kubernetes.md", "kind: RedisGroup"), "<<END")
	manifest, _, _ = strings.Cut(manifest, "\nEND")
	manifest = regexp.MustCompile(`\n  modules:.*`).ReplaceAllString(manifest, "") // the test's image lacks them
	errtest.Must(t, cluster.Apply(t.Context(), manifest, "--namespace="+g.namespace))
	g.kubectl("wait redisgroup/shop --for=condition=Ready --timeout=%s", timeout)
	g.startPlainPod("app", "", "command: [sleep, infinity]"+pageExample(t, clientsGuide, "REDIS_URL"))
	g.runExample(`
		kubectl exec app -- sh -c 'echo "$REDIS_CA" >/tmp/ca.crt; redis-cli -u "$REDIS_URL" --cacert /tmp/ca.crt PING'`, "PONG")
	g.runExample("\nkubectl redfleet shop cli -- PING", "PONG")
	if g.connect(g.options("shop")).Ping(t.Context()).Err() == nil {
		t.Error("a client without TLS was served")
	}
}

// checkCertificateExample connects as ioredis does, which sends no server name but verifies the host.
func (g *group) checkCertificateExample() {
	ca := pkitest.Root(g.t)
	g.issueCertificate(ca)
	g.applyExamples("certificates: {secretName:")
	g.kubectl("wait redisgroup/shop --for=condition=Progressing=False --timeout=%s", timeout)
	g.kubectl("rollout status deployment/shop-proxy")
	verify := func(network, address, host string, roots *x509.CertPool) error {
		conn, err := cluster.Dialer(network)(g.t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		client := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // verified below
		if err := client.HandshakeContext(g.t.Context()); err != nil {
			return err
		}
		chain, intermediates := client.ConnectionState().PeerCertificates, x509.NewCertPool()
		for _, c := range chain[1:] {
			intermediates.AddCert(c)
		}
		_, err = chain[0].Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: intermediates})
		return err
	}
	service := g.kubectl("get service/shop --output=jsonpath={.spec.clusterIP}")
	for _, port := range []string{"6379", "6380"} {
		g.await(func() error {
			return verify(outsideNetwork, net.JoinHostPort(outsideAddress, port), outsideHost, ca.Config(pkitest.Pair{}).RootCAs)
		})
		errtest.Must(g.t, verify(g.clientNode, net.JoinHostPort(service, port), g.secret("host"), g.clientTLS().RootCAs))
	}
}
