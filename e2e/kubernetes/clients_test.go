//go:build e2e

package kubernetes

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	// outsideNetwork is that of the control plane, which runs no kube-proxy.
	outsideNetwork = "control"
	// outsideHost stands for a DNS name of the node n2.
	outsideHost, outsideAddress = "redis.example.test", "198.51.100.12"
	proxyPods                   = "--selector=app.kubernetes.io/component=proxy"
)

// clientTLS returns the configuration of a client that has the Secret shop-tls.
func (g *group) clientTLS() *tls.Config {
	g.t.Helper()
	file := func(name string) string {
		text, err := base64.StdEncoding.DecodeString(g.kubectl("get secret/shop-tls --output=jsonpath={.data.%s}", name))
		errtest.Must(g.t, err)
		return string(text)
	}
	return pkitest.Pair{Chain: file(`ca\.crt`)}.Config(pkitest.Pair{Chain: file(`tls\.crt`), Key: file(`tls\.key`)})
}

// outsideOptions returns the options of a TLS client that verifies name, and can reach only the external Service. Like
// a client on a private network, it asks for internal addresses in notices.
func (g *group) outsideOptions(config *tls.Config, name string) *goredis.Options {
	g.t.Helper()
	options, port := g.options("shop"), g.secret("external-port")
	config, address := config.Clone(), net.JoinHostPort(g.secret("external-host"), port)
	options.Addr, config.ServerName = address, name
	options.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeEnabled,
		EndpointType: maintnotifications.EndpointTypeInternalIP}
	options.Dialer = func(ctx context.Context, network, to string) (net.Conn, error) {
		if to != address {
			g.t.Errorf("an outside client was sent to %s", to)
			return nil, net.ErrClosed
		}
		conn, err := cluster.Dialer(outsideNetwork)(ctx, network, net.JoinHostPort(outsideAddress, port))
		return tls.Client(conn, config), err
	}
	return options
}

// pinger returns a function that sends PING over a new connection from outside.
func (g *group) pinger(config *tls.Config, name string) func() error {
	options := g.outsideOptions(config, name)
	return func() error {
		client := goredis.NewClient(options)
		defer client.Close()
		return client.Ping(g.t.Context()).Err()
	}
}

// issueCertificate writes the Secret public as cert-manager does.
func (g *group) issueCertificate(ca pkitest.Pair) {
	leaf := ca.Leaf(outsideHost, "")
	errtest.Must(g.t, cluster.Apply(g.t.Context(), fmt.Sprintf(`{apiVersion: v1, kind: Secret, metadata: {name: public}, type: kubernetes.io/tls,
		stringData: {tls.crt: %q, tls.key: %q, ca.crt: %q}}`, leaf.Chain, leaf.Key, ca.Chain), "--namespace="+g.namespace))
}

func TestOutsideClients(t *testing.T) {
	const spec = redis8 + ", tls: both, proxyResources: {limits: {memory: 256Mi}}, " +
		"external: {type: NodePort, allowPlaintext: true, host: " + outsideHost + ", annotations: {example.test/scheme: internal}}"
	g := startGroup(t, spec)
	for query, want := range map[string]string{
		`service/shop-external --output=jsonpath={.metadata.annotations.example\.test/scheme}`:                "internal",
		"deployment/shop-proxy --output=jsonpath={.spec.template.spec.containers[0].resources.limits.memory}": "256Mi",
	} {
		if got := g.kubectl("get %s", query); got != want {
			t.Errorf("%s is %q", query, got)
		}
	}
	own, ca := g.clientTLS(), pkitest.Root(t)
	g.await(g.pinger(own, outsideHost))
	for _, suffix := range []string{"", ".NS", ".NS.svc", ".NS.svc.cluster.local"} {
		errtest.Must(t, g.pinger(own, "shop"+strings.Replace(suffix, "NS", g.namespace, 1))())
	}
	if g.pinger(&tls.Config{RootCAs: own.RootCAs}, outsideHost)() == nil {
		t.Error("a client without a certificate was served")
	}
	// With tls: both, url prefers TLS, while the Secret stays usable for plaintext clients.
	if got, want := g.url("--via outside"), g.secret("external-uri"); got != "rediss"+want[len("redis"):] {
		t.Errorf("url printed %s, but the Secret has %s", got, want)
	}

	both := g.clientTLS()
	both.RootCAs.AppendCertsFromPEM([]byte(ca.Chain))
	w := g.startWriter(workload{options: g.outsideOptions(both, outsideHost)})
	const switchovers = 20
	for range switchovers {
		g.redfleet("failover shop --yes --wait")
	}
	// The new settings replace both proxies under the writer.
	errtest.Must(t, g.apply(spec+", certificates: {secretName: public, clientAuth: Optional}"))
	g.awaitMessage("Progressing", `secrets "public" not found`)
	g.issueCertificate(ca)
	g.awaitSettled(3)
	var proxies string
	g.await(func() error {
		if proxies = g.kubectl("get pods %s --output=name", proxyPods); len(strings.Fields(proxies)) != 2 {
			return fmt.Errorf("an old proxy is still among %s", proxies)
		}
		return nil
	})
	w.awaitWrites()
	w.Stop()
	w.report("external", time.Second, fmt.Sprint("switchovers=", len(w.servers)-1))
	if len(w.servers)-1 != switchovers {
		t.Errorf("the master changed %d times, want %d", len(w.servers)-1, switchovers)
	}
	errtest.Must(t, g.pinger(ca.Config(pkitest.Pair{}), outsideHost)())
	errtest.Must(t, g.pinger(own, g.secret("host"))())

	renewed := pkitest.Root(t)
	g.issueCertificate(renewed)
	g.await(func() error { // otherwise the kubelet updates the files only after a minute
		g.kubectl("annotate --overwrite pods %s example.test/sync=%d", proxyPods, time.Now().Unix())
		return g.pinger(renewed.Config(pkitest.Pair{}), outsideHost)()
	})
	g.await(func() error { return g.pinger(g.clientTLS(), outsideHost)() })
	if now := g.kubectl("get pods %s --output=name", proxyPods); now != proxies {
		t.Errorf("the renewal replaced the proxies %s with %s", proxies, now)
	}

	errtest.Must(t, g.apply(redis8+", tls: both, external: {sourceRanges: [198.51.100.0/24]}"))
	g.awaitMessage("Progressing", "a load balancer to give the Service shop-external an address")
	g.kubectl(`patch service/shop-external --subresource=status --patch={"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.250"}]}}}`)
	g.await(func() error {
		if uri := g.secret("external-uri"); !strings.HasSuffix(uri, "@192.0.2.250:6379") {
			return fmt.Errorf("the URI is %q", uri)
		}
		options := g.options("shop") // kube-proxy implements the load balancer's address on each node
		options.Addr = "192.0.2.250:6379"
		return g.connect(options).Ping(t.Context()).Err()
	})
	errtest.Must(t, g.apply(redis8+", tls: both"))
	g.kubectl("wait --for=delete service/shop-external")
}

// startUI runs kubectl redfleet shop ui until the test ends, and returns its URL.
func (g *group) startUI() string {
	t := g.t
	t.Helper()
	// A signal would reach only nsenter, so a shell stops the plugin when its input is closed.
	cmd, err := cluster.Command(context.Background(), "sh", "-c",
		`../../bin/kubectl-redfleet --namespace="$0" shop ui & exec >&-; read -r _; kill $!; wait $!`, g.namespace)
	errtest.Must(t, err)
	in, err := cmd.StdinPipe()
	errtest.Must(t, err)
	out, printed, err := os.Pipe()
	errtest.Must(t, err)
	var messages strings.Builder
	cmd.Stdout, cmd.Stderr = printed, &messages
	errtest.Must(t, cmd.Start())
	t.Cleanup(func() {
		_, _, _ = in.Close(), out.Close(), printed.Close()
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("the plugin ended with %v:\n%s", err, &messages)
		}
	})
	errtest.Must(t, out.SetReadDeadline(time.Now().Add(time.Minute)))
	url, err := bufio.NewReader(out).ReadString('\n')
	errtest.Must(t, err)
	return strings.TrimSpace(url)
}

// listeners returns the local addresses of the listening TCP sockets in a member's pod.
func (g *group) listeners(member string) (addresses []string) {
	for line := range strings.Lines(g.kubectl("exec %s-0 --container=redis -- cat /proc/net/tcp /proc/net/tcp6", member)) {
		if f := strings.Fields(line); f[3] == "0A" {
			addresses = append(addresses, f[1])
		}
	}
	return slices.Sorted(slices.Values(addresses))
}

func TestWebUI(t *testing.T) {
	g := startGroup(t, redis8+", proxies: 1")
	before, url := g.listeners("shop-0"), g.startUI()
	browser := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: cluster.Dialer(outsideNetwork)}}
	// request reads the response only up to want, because a stream never ends.
	request := func(method, url, body string, status int, want string, header ...string) error {
		r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		errtest.Must(t, err)
		r.Header.Set("Content-Type", "application/json")
		for pair := range slices.Chunk(header, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		response, err := browser.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		var text strings.Builder
		for err == nil && !strings.Contains(text.String(), want) {
			_, err = io.CopyN(&text, response.Body, 1)
		}
		if response.StatusCode != status || err != nil {
			return fmt.Errorf("%s %s: want %d and %q, got %s and %w:\n%.2000s", method, url, status, want, response.Status, err, &text)
		}
		return nil
	}
	for path, want := range map[string]string{"": "js/main.js", "js/main.js": "(", "v1/self": `"failover"`, "v1/stream": `"shop-2"`,
		"v1/url?group=shop": g.secret("host"), "v1/top?group=shop": `"memory`} {
		errtest.Must(t, request(http.MethodGet, url+path, "", http.StatusOK, want))
	}
	if now := g.listeners("shop-0"); !slices.Equal(now, before) {
		t.Errorf("the pod listened on %v, and now on %v", before, now)
	}

	const failover = `{"group": "shop", "yes": true, "wait": true}`
	master, origin := g.master(), url[:strings.LastIndex(url[:len(url)-1], "/")]
	for _, path := range []string{"/", "/v1/failover", "/wrong/v1/failover"} {
		errtest.Must(t, request(http.MethodPost, origin+path, failover, http.StatusForbidden, "the complete URL"))
	}
	errtest.Must(t, request(http.MethodPost, url+"v1/failover", failover, http.StatusForbidden, "cross-origin", "Origin", "http://example.test"))
	errtest.Must(t, request(http.MethodPost, url+"v1/failover", failover, http.StatusOK, "{", "Origin", origin))
	g.checkReplica(master)

	g.delete("pod/shop-0-0") // the UI runs in the first ready member
	g.await(func() error { return request(http.MethodGet, url+"v1/stream", "", http.StatusOK, `"shop-2"`) })
}
