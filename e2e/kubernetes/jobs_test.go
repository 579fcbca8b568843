//go:build e2e

package kubernetes

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// injectSidecar runs an admission webhook that puts a container first in the pods of the namespace's Jobs, as a service
// mesh does. The container fails when it is stopped, and immediately in a Job named crash.
func (g *group) injectSidecar() {
	g.t.Helper()
	const patch = `[{"op": "add", "path": "/spec/containers/0", "value": {"name": "mesh", "image": "localhost/redis:8",
		"command": ["/bin/sh", "-c",
			"echo mesh; case $(cat /etc/hostname) in crash-*) exit 9; esac; trap 'exit 9' TERM; sleep 999 & wait"],
		"securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}}]`
	listener, err := cluster.Listen(g.t.Context())
	errtest.Must(g.t, err)
	g.t.Cleanup(func() { _ = listener.Close() })
	public, private, err := ed25519.GenerateKey(nil)
	errtest.Must(g.t, err)
	self := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{listener.Addr().(*net.TCPAddr).IP}}
	der, err := x509.CreateCertificate(rand.Reader, self, self, public, private)
	errtest.Must(g.t, err)
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	go http.Serve(tls.NewListener(listener, config), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review struct{ Request struct{ UID string } }
		_ = json.NewDecoder(r.Body).Decode(&review)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
			"response": {"uid": %q, "allowed": true, "patchType": "JSONPatch", "patch": %q}}`,
			review.Request.UID, base64.StdEncoding.EncodeToString([]byte(patch)))
	}))
	ca := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	errtest.Must(g.t, cluster.Apply(g.t.Context(), fmt.Sprintf(`
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: %[1]s}
webhooks:
  - name: mesh.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {url: "https://%s", caBundle: %s}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
    objectSelector: {matchLabels: {app.kubernetes.io/component: job}}
`, g.namespace, listener.Addr(), ca)))
	g.t.Cleanup(func() { g.kubectl("delete mutatingwebhookconfiguration/%s", g.namespace) })
}

// awaitSidecars waits until the pods of the Jobs have these phases, and their sidecars have exited.
func (g *group) awaitSidecars(phases ...string) {
	g.t.Helper()
	g.await(func() error {
		got := g.kubectl(`get pods --selector=job-name --output=jsonpath={.items[*].status.phase},` +
			`{..containerStatuses[?(@.name=="mesh")].state.terminated.finishedAt}`)
		if has, exits, _ := strings.Cut(got, ","); has != strings.Join(phases, " ") || len(strings.Fields(exits)) != len(phases) {
			return fmt.Errorf("the phases and the sidecars' exit times are %s, want %v", got, phases)
		}
		return nil
	})
}

// memberTemplate is valid for a member. Except for the node affinity, each part would break a Job.
const memberTemplate = `podTemplate: {spec: {restartPolicy: Always,
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [
    {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n2]}]}]}}},
  topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone, maxSkew: 2}],
  initContainers: [{name: install, volumeMounts: [{name: data, mountPath: /data}]}],
  containers: [{name: redis, command: [/redfleet/redfleet], args: [run],
    livenessProbe: {failureThreshold: 30}, readinessProbe: {timeoutSeconds: 5},
    volumeMounts: [{mountPath: /data, mountPropagation: None}],
    resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]}]}}`

func TestJobsWithASidecar(t *testing.T) {
	const small = redis8 + ", members: 1, proxies: 1, " + memberTemplate
	g, restored, imported := newGroup(t), newGroup(t), newGroup(t)
	for _, g := range []*group{g, restored, imported} {
		g.injectSidecar()
	}
	bucket := g.bucket()
	errtest.Must(t, g.apply(backedUp+bucket+", keep: 1, keepFor: 1d}, members: 2, "+memberTemplate))
	g.awaitReady()
	w := g.startWriter(workload{})
	w.Stop()
	g.copySecret("shop-key", restored)
	g.copySecret("s3", restored)
	restore := func(bucket string) {
		errtest.Must(t, restored.apply(small+", init: {restore: {namespace: "+g.namespace+", "+bucket+"}}"))
	}
	restore(strings.Replace(bucket, "s3://backups", "s3://missing", 1))

	g.kubectl("wait --for=create cronjob/shop-backup")
	g.kubectl("create job crash --from=cronjob/shop-backup")
	// The Job ends as Complete or Failed, depending on whether the operator or the kubelet ends its pod.
	g.kubectl("wait job/crash --for=jsonpath={.status.conditions[0].status}=True --timeout=%s", timeout/2)
	g.awaitMessage("BackupHealthy", "taken and verified")
	g.kubectl("delete job/crash")
	g.kubectl("create job now --from=cronjob/shop-backup")
	g.kubectl("wait job/now --for=condition=Complete --timeout=%s", timeout/2)
	g.awaitSidecars("Succeeded")
	if out := g.kubectl("logs job/now"); !strings.Contains(out, "nothing to remove; kept: 2 backups") {
		t.Errorf("keepFor must retain one backup of each Job:\n%s", out)
	}
	if nodes := g.kubectl("get pods --selector=job-name --output=jsonpath={.items[*].spec.nodeName}"); nodes != "n2" {
		t.Errorf("the Job ran on %s", nodes)
	}

	imported.kubectl("create secret generic old --from-literal=password=%s", g.secret("password"))
	from := "from: 'redis://" + g.options(g.master()).Addr + "'"
	errtest.Must(t, imported.apply(small+", init: {import: {"+from+", passwordSecret: {name: old}}}"))

	restored.checkFailedRestore("The cause: redfleet restore: ", "Failed", "Failed", "Failed")
	silent, err := cluster.Listen(t.Context())
	errtest.Must(t, err)
	defer silent.Close()
	restore("url: 's3://backups?endpoint=http://" + silent.Addr().String() + "', credentialsSecret: s3")
	restored.await(func() error { // move the deadline forward once the restore runs
		const running = `{.items[*].metadata.name},{..containerStatuses[?(@.name=="redis")].state.running.startedAt}`
		pod, since, _ := strings.Cut(restored.kubectl("get pods --selector=job-name --output=jsonpath="+running), ",")
		if since == "" {
			return errors.New("the restore has not started")
		}
		restored.kubectl(`patch pod %s --patch={"spec":{"activeDeadlineSeconds":1}}`, pod)
		return nil
	})
	restored.checkFailedRestore("specified deadline", "Failed")
	restore(bucket)

	for name, g := range map[string]*group{"sidecar": restored, "sidecar-import": imported} {
		g.awaitReady()
		g.awaitSidecars("Succeeded")
		w.group = g
		w.report(name, 0)
	}
}

// checkFailedRestore waits for the cause in the status, and reads the log as the status advises.
func (g *group) checkFailedRestore(cause string, phases ...string) {
	g.t.Helper()
	g.awaitMessage("Progressing", cause)
	g.awaitSidecars(phases...)
	message := g.resource().condition("Progressing").Message
	g.t.Log(message)
	command := regexp.MustCompile(`logs job/[\w-]+`).FindString(message)
	if log := g.kubectl("%s", command); !strings.Contains(log, "redfleet restore: ") {
		g.t.Errorf("the log of the failed restore is %q", log)
	}
}
