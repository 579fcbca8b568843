//go:build e2e

package kubernetes

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/storage/storetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// bucket starts an S3 server that pods can reach, and returns the fields that refer to it.
func (g *group) bucket() string {
	g.t.Helper()
	s3 := storetest.S3(g.t, g.t.TempDir())
	location, endpoint, _ := strings.Cut(s3.Where, "?endpoint=")
	target, err := url.Parse(endpoint)
	errtest.Must(g.t, err)
	listener, err := cluster.Listen(g.t.Context())
	errtest.Must(g.t, err)
	g.t.Cleanup(func() { _ = listener.Close() })
	go http.Serve(listener, httputil.NewSingleHostReverseProxy(target))
	g.kubectl("create secret generic s3 --from-file=credentials=%s", s3.Access.S3Credentials)
	return fmt.Sprintf("url: '%s?endpoint=http://%s', credentialsSecret: s3", location, listener.Addr())
}

func (g *group) deleteResource() {
	g.t.Helper()
	g.kubectl("delete redisgroup/shop --cascade=foreground")
	g.kubectl("wait --for=delete pods --all --timeout=%s", timeout)
}

// awaitReady waits for the condition Ready. Unlike awaitSettled, it ignores the pods of Jobs.
func (g *group) awaitReady() {
	g.t.Helper()
	g.await(func() error {
		if r := g.resource(); r.condition("Ready").Status != "True" {
			return fmt.Errorf("the resource is %+v", r)
		}
		return nil
	})
	g.awaitService()
}

func TestBackupDeleteAndRestore(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	w.Stop()
	bucket := g.bucket()
	errtest.Must(t, g.apply(redis8+", backup: {"+bucket+"}"))
	g.kubectl("wait --for=create cronjob/shop-backup")
	g.kubectl("create job now --from=cronjob/shop-backup")
	g.kubectl("wait job/now --for=condition=Complete --timeout=1m")
	g.kubectl("delete job/now")
	g.deleteResource()
	g.kubectl("delete persistentvolumeclaims --all")
	fleetKey := g.kubectl(`get secret/shop-key --output=jsonpath={.data.fleet\.key}`)
	g.kubectl("delete secret/shop-state secret/shop-key")

	restore := redis8 + ", init: {restore: {" + bucket + "}}"
	errtest.Must(t, g.apply(restore))
	g.awaitMessage("Progressing", "Secret shop-key is missing")
	manifest := "apiVersion: v1\nkind: Secret\nmetadata: {name: shop-key}\ndata: {fleet.key: " + fleetKey + "}"
	errtest.Must(t, cluster.Apply(t.Context(), manifest, "--namespace="+g.namespace))
	g.awaitReady()
	w.report("restore", 0)

	// A resource that is created again from the same manifest keeps its newer data.
	w = g.startWriter(workload{})
	w.Stop()
	g.deleteResource()
	errtest.Must(t, g.apply(restore+", backup: {url: 's3://missing?endpoint=http://127.0.0.1:1', credentialsSecret: s3}"))
	g.awaitReady()
	if w.report("restore-recreated", 0); g.kubectl("get jobs --output=name") != "" {
		t.Error("the initial data was copied again")
	}
	g.kubectl("create job now --from=cronjob/shop-backup")
	g.kubectl(`patch job/now --type=merge --patch={"spec":{"activeDeadlineSeconds":1}}`)
	g.awaitMessage("Progressing", "the last backup failed")
}

// Redis keeps serving while its records are lost, and redfleet recover rebuilds them from the agents.
func TestRecordsLost(t *testing.T) {
	g := startGroup(t, redis8+", soak: 1s")
	w := g.startWriter(workload{})
	const podIDs = "get pods --output=jsonpath={.items[*].metadata.uid}"
	pods, password := g.kubectl(podIDs), g.secret("password")
	start := stopOperator(t)
	g.kubectl("delete secret/shop-state")
	errtest.Must(t, g.apply(redis8+", soak: 1s, resources: {limits: {memory: 1Gi}}"))
	start()
	g.awaitMessage("Ready", "redfleet recover")
	if now := g.kubectl(podIDs); now != pods {
		t.Errorf("the pods changed from %s to %s", pods, now)
	}
	g.await(func() error { // until every agent has reported
		_, err := g.plugin("shop recover --spec-out /tmp/%s.toml --yes", rand.Text())
		return err
	})
	g.awaitSettled(3)
	if w.finishSwitchover("records-lost"); g.secret("password") != password {
		t.Error("the password has changed")
	}
}

func TestDeletedResourceKeepsItsData(t *testing.T) {
	g := startGroup(t, redis8)
	w, password := g.startWriter(workload{}), g.secret("password")
	w.Stop()
	g.deleteResource()
	errtest.Must(t, g.apply(redis8+", deletionPolicy: Delete"))
	g.awaitSettled(3)
	g.awaitService()
	if w.report("recreated", 0); g.secret("password") != password {
		t.Error("the password has changed")
	}

	g.deleteResource()
	g.await(func() error {
		if left := g.kubectl("get persistentvolumeclaims,secrets,services --output=name"); left != "" {
			return fmt.Errorf("left after the deletion: %s", left)
		}
		return nil
	})
}

func TestImport(t *testing.T) {
	source := startGroup(t, redis8)
	w := source.startWriter(workload{})
	w.Stop()
	g := newGroup(t)
	g.kubectl("create secret generic old --from-literal=password=%s", source.secret("password"))
	from := source.options(source.master()).Addr
	errtest.Must(t, g.apply(redis8+", init: {import: {from: 'redis://"+from+"', passwordSecret: {name: old}}}"))
	g.awaitReady()
	w.group = g
	w.report("import", 0)
	if err := g.apply(redis8 + ", init: {import: {from: 'redis://other'}}"); !strings.Contains(fmt.Sprint(err), "init cannot be changed") {
		t.Errorf("an edit of init after the import: %v", err)
	}
}

func TestSettingsUsersAndTLS(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	spec := redis8 + ", config: {maxmemory: 4294967296, lazyfree-lazy-expire: yes}, users: [{name: app, commands: [+get, +@connection], keys: ['~key:*']}]"
	errtest.Must(t, g.apply(spec+", tls: both"))
	g.awaitSettled(3)
	w.finish("settings", 0)

	options := g.options("shop")
	if got := g.connect(options).ConfigGet(t.Context(), "maxmemory").Val(); got["maxmemory"] != "4294967296" {
		t.Errorf("the server has %v", got)
	}
	options.Username, options.Password = "app", g.secret(`password\.app`)
	app := g.connect(options)
	errtest.Must(t, app.Get(t.Context(), key(0)).Err())
	if err := app.Set(t.Context(), key(0), 1, 0).Err(); !strings.Contains(fmt.Sprint(err), "NOPERM") {
		t.Errorf("a user without +set got %v", err)
	}

	errtest.Must(t, g.apply(spec+", tls: 'on'"))
	g.awaitMessage("Progressing", "plaintext clients would be locked out")
	g.disconnect()
	g.await(func() error {
		if r := g.resource(); r.condition("Progressing").Status != "False" || !strings.HasPrefix(g.secret("uri"), "rediss://") {
			return fmt.Errorf("the resource is %+v", r)
		}
		return g.podsReady(3)
	})
	errtest.Must(t, g.connect(g.withTLS(g.options("shop"))).Get(t.Context(), key(0)).Err())
	if g.connect(g.options("shop")).Get(t.Context(), key(0)).Err() == nil {
		t.Error("a plaintext client was served")
	}
}

// withTLS makes a client use the certificate for applications, and verify the host in their Secret.
func (g *group) withTLS(options *goredis.Options) *goredis.Options {
	g.t.Helper()
	config, dial := g.clientTLS(), options.Dialer
	config.ServerName = g.secret("host")
	options.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return tls.Client(conn, config), err
	}
	return options
}

// A pod's token opens the records of its own group, and no other token opens any.
func TestRecordsOfAnotherGroup(t *testing.T) {
	g := startGroup(t, redis8)
	other := newGroup(t)
	errtest.Must(t, other.apply(redis8+", members: 1, proxies: 1"))
	other.awaitReady()
	status := func(token string) (string, error) {
		return tryKubectl("--namespace=%s exec shop-0-0 -- env -u CONSUL_HTTP_TOKEN_FILE -u REDFLEET_CONSUL_TOKEN_FILE REDFLEET_AGENT_CONFIG=/dev/null CONSUL_HTTP_TOKEN=%s /redfleet/redfleet nodes",
			g.namespace, token)
	}
	if out, err := status(g.kubectl("create token shop-redfleet --audience=redfleet")); err != nil || !strings.Contains(out, "shop-2") {
		t.Errorf("the group's own token: %v\n%s", err, out)
	}
	if out, err := status(other.kubectl("create token shop-redfleet --audience=redfleet")); err != nil || strings.Contains(out, "shop-2") {
		t.Errorf("another group's token must show only that group: %v\n%s", err, out)
	}
	if out, err := status(g.kubectl("create token shop-redfleet")); err == nil {
		t.Errorf("a token for the API server was accepted:\n%s", out)
	}
}
