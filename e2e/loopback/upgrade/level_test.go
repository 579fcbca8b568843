//go:build long

package upgrade

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestProxyWithoutConsulFollowsTheLevelLong raises and lowers the level while a proxy has only the routes that the
// release saved. The proxy is also frozen until `apply` returns.
func TestProxyWithoutConsulFollowsTheLevelLong(t *testing.T) {
	t.Parallel()
	released, present := build(t)
	f := bringUpSynchronous(t, released, present)
	f.stopWriters()
	f.writers = nil
	f.upgrade("agent n1", "agent n2", "agent n3", "coordinator n1", "coordinator n2")
	f.write("lower.toml", strings.Replace(synchronousSpec, `"synchronous"`, `"fast"`, 1))
	apply := func(file string) {
		f.run(present, "apply", file, "--yes", "--wait", "--skip-gate", "fsync,latency,disk,memory").Must(t)
	}
	apply("lower.toml")
	eventually(t, waitLimit, "the proxy has saved the lower level", func() string {
		if routes := f.read("n2/proxy/routes.json"); strings.Contains(routes, "synchronous") {
			return routes
		}
		return ""
	})
	f.write("n2/proxy.toml", strings.Replace(f.read("n2/proxy.toml"), f.addr, f.host(2)+":1", 1))
	f.start(present, "proxy n2")
	f.awaitProxy(2, "sessions", "OK")
	c, proxy := proxytest.Connect(t, f.host(2)+":"+proxyPorts["sessions"]), f.daemons["proxy n2"].Process
	c.Want("AUTH app "+password, "+OK")

	errtest.Must(t, proxy.Signal(syscall.SIGSTOP))
	apply("fleet.toml")
	f.signalReplicas(syscall.SIGSTOP)
	c.Send("INCR n")
	errtest.Must(t, proxy.Signal(syscall.SIGCONT))
	if reply := c.Within(2 * time.Second); reply != "silent" {
		t.Fatalf("got %s while both replicas were frozen", reply)
	}
	f.signalReplicas(syscall.SIGCONT)
	c.Gets(":1")

	f.waitHealthy("the replicas have resumed")
	apply("lower.toml")
	f.signalReplicas(syscall.SIGSTOP)
	c.Want("INCR n", ":2")
}

// signalReplicas sends a signal to every server but the master.
func (s *site) signalReplicas(signal syscall.Signal) {
	s.t.Helper()
	master := s.master("sessions")
	for _, r := range s.world().Reports {
		for _, i := range r.Report.Instances {
			if i.Kind == fleet.KindRedis && i.Addr.String() != master && i.Unit.PID > 0 {
				errtest.Must(s.t, syscall.Kill(i.Unit.PID, signal))
			}
		}
	}
}

// synchronousSpec has a synchronous group. The long failure detection times prevent failovers on a busy host.
const synchronousSpec = `
[fleet]
name = "shop"

[[group]]
name       = "sessions"
nodes      = ["n1", "n2", "n3"]
durability = "synchronous"
sentinel   = { down_after = "30s", lost_after = "7s" }

[[group.user]]
name     = "app"
commands = ["+@read", "+@write", "+@connection", "-@dangerous"]
keys     = ["~*"]
password = { file = "app.password" }
`

var synchronousDaemons = []string{"proxy n1", "proxy n2", "coordinator n1", "coordinator n2", "agent n1", "agent n2", "agent n3"}

// bringUpSynchronous creates the fleet using only the release, and writes through both proxies.
func bringUpSynchronous(t *testing.T, released, present program) *releasedFleet {
	t.Helper()
	_, addr := fleettest.StandIn(t)
	f := &releasedFleet{site: newSite(t, addr, released, present), began: time.Now()}
	f.write("app.password", password+"\n")
	f.write("fleet.toml", synchronousSpec)
	f.run(released, "key", "proxy", "proxy.key").Must(t)
	for i, node := range []string{"n1", "n2"} {
		settings := fmt.Sprintf(proxySettings, node, f.host(i+1), f.file("proxy.key"), f.file(node, "proxy"), addr, "")
		f.write(node+"/proxy.toml", settings)
	}
	f.start(f.install(released), synchronousDaemons[0])
	for _, who := range synchronousDaemons[1:] {
		f.start(released, who)
	}
	f.waitReported(nil, "agent n1", "agent n2", "agent n3")
	eventually(t, waitLimit, "a coordinator leads, and the proxies report", func() string {
		if w := f.world(); w.Leader == nil || *w.Leader == "" || len(w.Proxies) < 2 {
			return "not yet"
		}
		return ""
	})
	f.run(released, "apply", "fleet.toml", "--yes", "--wait").Must(t)
	f.waitHealthy("the group has formed")
	f.addWriter("via-n1", f.proxyClient(1, "sessions"))
	f.addWriter("via-n2", f.proxyClient(2, "sessions"))
	f.checkUndisturbed("the release alone")
	return f
}
