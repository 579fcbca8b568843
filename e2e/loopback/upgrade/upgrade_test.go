//go:build long

package upgrade

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// spec020 uses the features that 0.2.0 added. Its argument is the backup store. The long failure
// detection times prevent failovers on a busy host.
const spec020 = `
[fleet]
name = "shop"

[[group]]
name     = "sessions"
nodes    = ["n1", "n2", "n3"]
tls      = "on"
sentinel = { down_after = "30s" }
` + common020 + `
[[group]]
name     = "carts"
topology = "cluster"
nodes    = ["n1", "n2", "n3"]
port     = 6390
cluster  = { node_timeout = "30s" }
` + common020

const common020 = `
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

// proxyPorts maps the groups of spec020 to their ports on a proxy.
var proxyPorts = map[string]string{"sessions": "7379", "carts": "7390"}

// TestUpgradeFrom020Long upgrades a 0.2.0 fleet daemon by daemon under writes, with the Consul
// tokens that 0.2.0 created. No server may restart and no acknowledged write may be lost. The
// backups, saved plans and machine-readable interfaces of 0.2.0 must keep working.
//
//suite:ci
func TestUpgradeFrom020Long(t *testing.T) {
	t.Parallel()
	released, present := build(t, release020)
	sameHelp(t, released, present)
	f := bringUp020(t, released, present)
	backups := f.takeBackups()
	beforeUpgrade := f.restorePoint()
	f.write("next.toml", f.read("fleet.toml")+"tcp-keepalive = \"120\"\n")
	f.run(released, "plan", "next.toml", "--out", "saved.plan").Must(t)
	api, metrics := f.openAPI(), f.metricNames()

	f.upgrade("agent n1")
	f.reloadProxy(1, "sessions", "carts")
	f.upgrade("coordinator n1", "coordinator n2")
	f.failover(released)
	f.upgrade("agent n2", "agent n3", "proxy n2")
	for group := range proxyPorts { // the restart sent this proxy's clients to the other one
		f.addWriter(group+"-via-new-n2", f.proxyClient(2, group))
	}
	afterUpgrade := f.restorePoint()
	f.stopWriters()

	if lost := removed(api.contract(), f.openAPI().contract()); lost != "" {
		t.Errorf("missing from the OpenAPI document:\n%s", lost)
	}
	f.sameResults(api, backups)
	eventually(t, waitLimit, "all metrics of 0.2.0 are exported", func() string { return removed(metrics, f.metricNames()) })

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
}

// useNewerSetting checks that 0.2.0 can neither ignore nor erase a setting that it does not know, and that it works
// again once the setting is removed.
func (f *releasedFleet) useNewerSetting() {
	f.t.Helper()
	f.write("newer.toml", strings.Replace(f.read("next.toml"), "[[group]]\n", "[[group]]\nreplace_after = \"30m\"\n", 1))
	f.lead(f.released)
	f.refuses(f.present, "upgrade all coordinators", "apply", "newer.toml", "--yes")

	f.lead(f.present)
	f.run(f.present, "apply", "newer.toml", "--yes", "--wait").Must(f.t)
	f.refuses(f.released, "upgrade redfleet here", "apply", "next.toml", "--yes")
	f.lead(f.released)
	f.refuses(f.present, "too old to read the spec", "verify")

	f.lead(f.present)
	f.run(f.present, "plan", "newer.toml", "--detailed-exitcode").Must(f.t)
	f.run(f.present, "apply", "next.toml", "--yes", "--wait").Must(f.t)
	f.checkUndisturbed("a newer setting was added and removed")
}

// refuses waits until a command fails with a message.
func (f *releasedFleet) refuses(p program, want string, args ...string) {
	f.t.Helper()
	eventually(f.t, waitLimit, fmt.Sprintf("%s refuses %v", p, args), func() string {
		if o := f.run(p, args...); o.Code == 0 || !strings.Contains(o.Stdout+o.Stderr, want) {
			return o.String()
		}
		return ""
	})
}

// lead makes p the only coordinator, and waits until it is the leader.
func (f *releasedFleet) lead(p program) {
	f.t.Helper()
	f.setOnlyCoordinator(p)
	eventually(f.t, waitLimit, fmt.Sprintf("%s is the leader", p), func() string {
		if leader := f.world().Leader; leader == nil || *leader == "" {
			return "there is no leader"
		}
		return ""
	})
}

// bringUp020 creates the fleet using only 0.2.0.
func bringUp020(t *testing.T, released, present program) *releasedFleet {
	t.Helper()
	acl := consultest.StartACL(t)
	f := &releasedFleet{site: newSite(t, acl.Addr, released, present), began: time.Now()}
	f.client.Close()
	f.client = acl.Root(t)
	f.env = []string{"CONSUL_HTTP_TOKEN_FILE=" + acl.RootFile(t)}
	for i := 1; i <= nodes; i++ {
		f.configure020(i)
	}
	f.env = []string{"CONSUL_HTTP_TOKEN_FILE=" + f.tokenFile("operator"), "XDG_CACHE_HOME=" + f.file("cache")}
	for _, who := range []string{"coordinator n1", "coordinator n2", "agent n1", "agent n2", "agent n3"} {
		f.start(released, who)
	}
	errtest.Must(t, os.Mkdir(f.file("store"), 0o700))
	f.write("app.password", password+"\n")
	f.write("fleet.toml", fmt.Sprintf(spec020, f.file("store")))
	f.run(released, "apply", "fleet.toml", "--yes", "--wait").Must(t)
	f.run(released, "fleet", "migrate", "shop", "--yes").Must(t)
	f.run(released, "key", "proxy", "proxy.key").Must(t)
	f.start(f.install(released), "proxy n1")
	f.start(released, "proxy n2")
	f.startWriters020()
	f.checkUndisturbed("the release alone")
	return f
}

// configure020 creates the tokens of a node's daemons and completes their settings.
func (f *releasedFleet) configure020(i int) {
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

func (s *site) tokenFile(name string) string { return s.file("acl", "tokens", name+".token") }

func (s *site) read(name string) string {
	return fleettest.ReadFile(s.t, s.file(name))
}

// startWriters020 writes to both groups through both proxies, and to the Sentinel group directly
// with a client certificate from 0.2.0.
func (f *releasedFleet) startWriters020() {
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

func (f *releasedFleet) addWriter(prefix string, c *goredis.Client) {
	f.t.Helper()
	w := &writer{prefix: prefix, client: c}
	f.writers = append(f.writers, w.start(f.t, writetest.Set(c)))
}

// stopWriters stops the writers, and checks that no acknowledged write is lost.
func (f *releasedFleet) stopWriters() {
	f.t.Helper()
	for _, w := range f.writers {
		w.Stop()
		w.requireKeys(f.t, "after the upgrade", w.Acknowledged())
	}
}

func (s *site) proxyClient(node int, group string) *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: s.host(node) + ":" + proxyPorts[group], Username: "app", Password: password, ReadTimeout: replyTimeout, MaxRetries: -1,
	})
}

// install copies p to a fixed path, replacing the previous binary as a package upgrade does.
func (s *site) install(p program) program {
	s.t.Helper()
	fleettest.Output(s.t, "cp", "--remove-destination", p.path, s.file("redfleet"))
	return program{p.name, s.file("redfleet")}
}

// reloadProxy upgrades a proxy that runs the installed binary, and checks that the new version
// takes over its client connections.
func (f *releasedFleet) reloadProxy(node int, groups ...string) {
	f.t.Helper()
	var connections []*goredis.Conn
	for _, group := range groups {
		client := f.proxyClient(node, group)
		defer client.Close()
		c := client.Conn() // never reconnects
		errtest.Must(f.t, c.Set(f.t.Context(), "reload", "before", 0).Err())
		connections = append(connections, c)
	}
	installed, proxy := f.install(f.present), f.daemons[fmt.Sprintf("proxy n%d", node)].Process
	errtest.Must(f.t, proxy.Signal(syscall.SIGUSR2))
	eventually(f.t, waitLimit, "the proxy runs the new binary", func() string {
		if path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", proxy.Pid)); path != installed.path {
			return fmt.Sprintf("it runs %q (%v)", path, err) // the old path ends in "(deleted)"
		}
		return ""
	})
	for _, c := range connections {
		errtest.Must(f.t, c.Set(f.t.Context(), "reload", "after", 0).Err())
	}
	f.checkUndisturbed("a proxy was reloaded")
}
