//go:build long

package upgrade

import (
	"strings"
	"syscall"
	"testing"
	"time"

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
