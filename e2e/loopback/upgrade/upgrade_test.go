//go:build long

package upgrade

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// spec has TLS, users, backups and a cluster. Its argument is the backup store. The long failure
// detection times prevent failovers on a busy host.
const spec = `
[fleet]
name = "shop"

[[group]]
name     = "sessions"
nodes    = ["n1", "n2", "n3"]
tls      = "on"
sentinel = { down_after = "30s" }
` + groupSettings + `
[[group]]
name     = "carts"
topology = "cluster"
nodes    = ["n1", "n2", "n3"]
port     = 6390
cluster  = { node_timeout = "30s" }
` + groupSettings

const groupSettings = `
backup = { to = %[1]q, every = "1d", log = true }

[[group.user]]
name     = "app"
commands = ["+@read", "+@write", "+@connection", "-@dangerous"]
keys     = ["~*"]
password = { file = "app.password" }

[group.config]
repl-backlog-size = "16mb"
`

const proxySettings = `
fleet     = "shop"
name      = %q
address   = %q
key_file  = %q
state_dir = %q
consul    = { address = %q, token_file = %q }
`

// proxyPorts maps the groups of spec to their ports on a proxy.
var proxyPorts = map[string]string{"sessions": "7379", "carts": "7390"}

// TestUpgradeLong upgrades a fleet of the last release daemon by daemon under writes, with the Consul tokens that the
// release created, and takes it back. No server may restart, `verify` of both versions must pass after each step, and no
// acknowledged write may be lost. The release's backups, saved plans and machine-readable interfaces must keep working.
//
//suite:ci
func TestUpgradeLong(t *testing.T) {
	t.Parallel()
	released, present := build(t)
	sameHelp(t, released, present)
	f := bringUp(t, released, present)
	backups := f.takeBackups()
	beforeUpgrade := f.restorePoint()
	f.write("next.toml", f.read("fleet.toml")+"tcp-keepalive = \"120\"\n")
	f.run(released, "plan", "next.toml", "--out", "saved.plan").Must(t)
	api, metrics := f.openAPI(), f.metricNames()

	f.upgrade("agent n1")
	f.upgradeProxySettings()
	f.reloadProxy(1, "sessions", "carts")
	f.failover(released)
	f.upgrade("agent n2", "coordinator n1", "coordinator n2", "agent n3")
	f.upgrade("proxy n2", "proxy n2") // without the package's step, it must remember that it accepts plaintext
	for group := range proxyPorts {   // the restart sent this proxy's clients to the other one
		f.addWriter(group+"-via-new-n2", f.proxyClient(2, group))
	}
	afterUpgrade := f.restorePoint()
	f.stopWriters()

	if lost := removed(api.contract(), f.openAPI().contract()); lost != "" {
		t.Errorf("missing from the OpenAPI document:\n%s", lost)
	}
	f.sameResults(api, backups)
	eventually(t, waitLimit, "all metrics of the release are exported", func() string { return removed(metrics, f.metricNames()) })

	f.run(present, "plan", "fleet.toml", "--detailed-exitcode").Must(t)
	f.run(present, "apply", "saved.plan", "--wait").Must(t)
	f.run(present, "plan", "next.toml", "--detailed-exitcode").Must(t)

	f.restore(backups, beforeUpgrade)
	for _, w := range f.writers {
		if keys := w.Acknowledged(); lostWrites(t, w.client, keys[len(keys)-1:]) == nil {
			t.Errorf("the last write of %s survived a restore to an earlier time", w.prefix)
		}
	}
	f.restore(backups, afterUpgrade) // both versions wrote parts of this log
	f.writers = nil
	f.checkUndisturbed("the plan is applied and the backups are restored")

	f.useNewerSetting()
	f.useSynchronousUnderTheRelease()
	f.closeProxy()
	f.goBack()
}

// acceptPlaintext is the line that the package adds to the settings of a proxy that it upgrades.
const acceptPlaintext = "tls = \"both\"\n"

// upgradeProxySettings runs the package's step for the proxy on n1.
func (f *releasedFleet) upgradeProxySettings() {
	f.t.Helper()
	for range 2 {
		f.run(f.present, "proxy", "--upgrade-settings", "--config", "n1/proxy.toml").Must(f.t)
	}
	if text := f.read("n1/proxy.toml"); strings.Count(text, acceptPlaintext) != 1 {
		f.t.Fatalf("want the line %q once in:\n%s", acceptPlaintext, text)
	}
}

// writeWith writes a copy of next.toml whose first group has more settings.
func (f *releasedFleet) writeWith(name, settings string) {
	f.t.Helper()
	patient := strings.Replace(f.read("next.toml"), `down_after = "30s"`, `down_after = "30s", lost_after = "7s"`, 1)
	f.write(name, strings.Replace(patient, "[[group]]\n", "[[group]]\n"+settings+"\n", 1))
}

// useNewerSetting checks that the release can neither ignore nor erase a setting that it does not know, and that it
// works again once the setting is removed.
func (f *releasedFleet) useNewerSetting() {
	f.t.Helper()
	f.writeWith("older.toml", "")
	f.writeWith("newer.toml", `on_isolation = "continue"`)
	f.lead(f.released)
	f.run(f.present, "apply", "older.toml", "--yes", "--wait").Must(f.t)
	f.refuses(f.present, "upgrade all coordinators", "apply", "newer.toml", "--yes")

	f.lead(f.present)
	f.run(f.present, "apply", "newer.toml", "--yes", "--wait").Must(f.t)
	f.refuses(f.released, "upgrade redfleet on this host", "apply", "older.toml", "--yes")
	f.lead(f.released)
	f.refuses(f.present, "too old to read the spec", "verify")

	f.lead(f.present)
	f.run(f.present, "plan", "newer.toml", "--detailed-exitcode").Must(f.t)
	f.run(f.present, "apply", "older.toml", "--yes", "--wait").Must(f.t)
	f.checkUndisturbed("a newer setting was added and removed")
}

// useSynchronousUnderTheRelease checks that the release's command line and leader accept current agents and proxies
// for a feature that they refuse to older ones.
func (f *releasedFleet) useSynchronousUnderTheRelease() {
	f.t.Helper()
	f.lead(f.released)
	f.writeWith("synchronous.toml", `durability = "synchronous"`)
	f.run(f.released, "apply", "synchronous.toml", "--yes", "--wait", "--skip-gate", "fsync,latency,disk,memory").Must(f.t)
	f.addWriter("synchronous", f.proxyClient(2, "sessions"))
	f.checkUndisturbed("the release has raised the level")
	f.crash()
}

// closeProxy checks that a proxy requires TLS for a group with TLS once the package's line is deleted.
func (f *releasedFleet) closeProxy() {
	f.t.Helper()
	f.write("n1/proxy.toml", strings.Replace(f.read("n1/proxy.toml"), acceptPlaintext, "", 1))
	f.start(f.present, "proxy n1")
	f.awaitProxy(1, "carts", "OK")
	plaintext := f.proxyClient(1, "sessions")
	defer plaintext.Close()
	if plaintext.Ping(f.t.Context()).Err() == nil {
		f.t.Error("the proxy still accepts plaintext for the group with TLS")
	}
}

// goBack returns the agents and a proxy to the release, whose coordinator already leads.
func (f *releasedFleet) goBack() {
	f.t.Helper()
	for _, who := range []string{"proxy n1", "agent n1", "agent n2", "agent n3"} {
		f.replace(f.released, who)
	}
	f.addWriter("after-the-return", f.proxyClient(1, "sessions"))
	f.stopWriters()
}

// bringUp creates the fleet using only the release.
func bringUp(t *testing.T, released, present program) *releasedFleet {
	t.Helper()
	acl := consultest.StartACL(t)
	f := &releasedFleet{site: newSite(t, acl.Addr, released, present), began: time.Now()}
	f.client.Close()
	f.client = acl.Root(t)
	f.env = []string{"CONSUL_HTTP_TOKEN_FILE=" + acl.RootFile(t)}
	for i := 1; i <= nodes; i++ {
		f.configure(i)
	}
	f.env = []string{"CONSUL_HTTP_TOKEN_FILE=" + f.tokenFile("operator"), "XDG_CACHE_HOME=" + f.file("cache")}
	for _, who := range []string{"coordinator n1", "coordinator n2", "agent n1", "agent n2", "agent n3"} {
		f.start(released, who)
	}
	errtest.Must(t, os.Mkdir(f.file("store"), 0o700))
	f.write("app.password", password+"\n")
	f.write("fleet.toml", fmt.Sprintf(spec, f.file("store")))
	f.run(released, "apply", "fleet.toml", "--yes", "--wait").Must(t)
	f.run(released, "fleet", "migrate", "shop", "--yes").Must(t)
	f.run(released, "key", "proxy", "proxy.key").Must(t)
	f.start(f.install(released), "proxy n1")
	f.start(released, "proxy n2")
	f.startWriters()
	f.services = f.registered()
	f.checkUndisturbed("the release alone")
	return f
}

// configure creates the tokens of a node's daemons and completes their settings.
func (f *releasedFleet) configure(i int) {
	f.t.Helper()
	node := fmt.Sprintf("n%d", i)
	// init finds a node's Consul agent by address, and here all nodes share the one on 127.0.0.1.
	f.run(f.released, "init", "--consul", f.addr, "--nodes", node+"=127.0.0.1", "--topology", "replication", "--dir", "acl").Must(f.t)
	proxyToken := f.tokenFile("proxy-" + node)
	f.run(f.released, "proxy", "policy", node, "--consul-node", consultest.NodeName, "--create", proxyToken).Must(f.t)
	extend := func(file, settings, token string) {
		f.write(file, strings.Replace(f.read(file), "\n[consul]\n", fmt.Sprintf("\n%s[consul]\ntoken_file = %q\n", settings, f.tokenFile(token)), 1))
	}
	extend(node+"/agent.toml", "", "agent-"+node)
	extend(node+"/coordinator.toml", fmt.Sprintf("http = %q\nmetrics = %q\n", f.host(i)+":6482", f.host(i)+":6483"), "coordinator")
	f.write(node+"/proxy.toml", fmt.Sprintf(proxySettings, node, f.host(i), f.file("proxy.key"), f.file(node, "proxy"), f.addr, proxyToken))
}

// startWriters writes to both groups through both proxies, and to the Sentinel group directly
// with a client certificate from the release.
func (f *releasedFleet) startWriters() {
	f.t.Helper()
	f.run(f.released, "tls", "issue", "sessions", "app", "--out", "app", "--wait").Must(f.t)
	certificate, err := tls.LoadX509KeyPair(f.file("app", "cert.pem"), f.file("app", "key.pem"))
	errtest.Must(f.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(f.read("app/ca.pem")))
	f.addWriter("sessions-via-sentinel", goredis.NewFailoverClient(&goredis.FailoverOptions{
		MasterName: "sessions", SentinelAddrs: []string{f.host(1) + ":26379"}, SentinelUsername: "app", SentinelPassword: password,
		Username: "app", Password: password, ReadTimeout: replyTimeout, MaxRetries: -1,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: roots},
	}))
	for group := range proxyPorts {
		f.addWriter(group+"-via-n1", f.proxyClient(1, group))
		f.addWriter(group+"-via-n2", f.proxyClient(2, group))
	}
}
