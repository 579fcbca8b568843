//go:build long

package upgrade

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// releasedFleet is a fleet created by a release, with its clients and expected state.
type releasedFleet struct {
	*site
	began   time.Time
	writers []*writer
	// processes holds the instance processes, and services the Consul services.
	processes map[string]string
	services  map[string]string
}

func (f *releasedFleet) write(name, text string) {
	f.t.Helper()
	errtest.Must(f.t, os.WriteFile(f.file(name), []byte(text), 0o600))
}

// upgrade restarts the daemons in turn with the current version.
func (f *releasedFleet) upgrade(daemons ...string) {
	f.t.Helper()
	for _, who := range daemons {
		f.replace(f.present, who)
	}
}

// replace restarts a daemon with another version and checks that nothing changed.
func (f *releasedFleet) replace(by program, who string) {
	f.t.Helper()
	before := f.world().Reports
	f.start(by, who)
	if strings.HasPrefix(who, "agent ") {
		f.waitReported(before, who)
	}
	if strings.HasPrefix(who, "proxy ") { // unlike an agent, a proxy withdraws its services when it stops
		eventually(f.t, waitLimit, who+" has registered again", func() string { return changedServices(f.services, f.registered()) })
	}
	f.checkUndisturbed(fmt.Sprintf("%s is run by %s", who, by))
}

// checkUndisturbed checks that the fleet is healthy, no instance restarted, and writes continue.
func (f *releasedFleet) checkUndisturbed(when string) {
	f.t.Helper()
	f.t.Logf("%5.1f s  %s", time.Since(f.began).Seconds(), when)
	f.waitHealthy(when)
	now := f.servers()
	for name, was := range f.processes {
		if now[name] != was {
			f.t.Errorf("%s: %s was restarted: %s before, %s now", when, name, was, now[name])
		}
	}
	f.processes = now
	for _, w := range f.writers {
		w.WaitMoreWithin(f.t, waitLimit, 1)
	}
	if f.services != nil {
		f.sameServices(when)
	}
	f.sameOutput(when)
}

// waitHealthy waits until verify passes in both versions.
func (f *releasedFleet) waitHealthy(when string) {
	f.t.Helper()
	for _, p := range []program{f.released, f.present} {
		eventually(f.t, waitLimit, fmt.Sprintf("%s: %s verifies the fleet", when, p), func() string {
			if o := f.run(p, "verify"); o.Code != 0 {
				return o.String()
			}
			return ""
		})
	}
	for node, r := range f.world().Reports {
		if why := r.Report.Problem + r.Problem; why != "" {
			f.t.Errorf("%s: the agent of %s reports a problem: %s", when, node, why)
		}
	}
}

// failover performs a switchover with p.
func (f *releasedFleet) failover(p program) {
	f.t.Helper()
	before := f.master("sessions")
	f.run(p, "failover", "sessions", "--yes").Must(f.t)
	if f.master("sessions") == before {
		f.t.Errorf("%s moved nothing: the master is still %s", p, before)
	}
	f.checkUndisturbed(fmt.Sprintf("failed over by %s", p))
}

// crash kills the master and waits for the failover.
func (f *releasedFleet) crash() {
	f.t.Helper()
	const when = "the master crashed with both versions side by side"
	before := f.master("sessions")
	for _, r := range f.world().Reports {
		for _, i := range r.Report.Instances {
			if i.Addr.String() == before {
				errtest.Must(f.t, syscall.Kill(i.Unit.PID, syscall.SIGKILL))
				delete(f.processes, r.Report.Node+" "+string(i.ID))
			}
		}
	}
	eventually(f.t, waitLimit, when, func() string {
		if now := f.master("sessions"); now == before || now == "" {
			return "the master is " + now
		}
		return ""
	})
	f.checkUndisturbed(when)
}

// setOnlyCoordinator makes p the only coordinator.
func (f *releasedFleet) setOnlyCoordinator(p program) {
	for _, who := range []string{"coordinator n1", "coordinator n2"} {
		f.stop(who, syscall.SIGTERM)
	}
	f.start(p, "coordinator n1")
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

// awaitProxy waits until the reply to a write through a proxy contains want.
func (f *releasedFleet) awaitProxy(node int, group, want string) {
	f.t.Helper()
	client := f.proxyClient(node, group)
	defer client.Close()
	eventually(f.t, waitLimit, fmt.Sprintf("proxy n%d answers %s for %s", node, want, group), func() string {
		if reply := client.Set(f.t.Context(), "probe", "1", 0).String(); !strings.Contains(reply, want) {
			return reply
		}
		return ""
	})
}
