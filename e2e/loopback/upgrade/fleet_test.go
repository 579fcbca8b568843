//go:build long

package upgrade

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// spec is a typical spec for version 0.1.0.
const spec = `
[fleet]
name = "shop"

[[group]]
name     = "sessions"
nodes    = ["n1", "n2", "n3"]
password = { file = "sessions.password" }
prefer   = "n1"

[group.sentinel]
down_after       = "10s"
failover_timeout = "5s"

[group.config]
maxmemory        = "512mb"
maxmemory-policy = "volatile-lru"
appendonly       = "yes"
tcp-keepalive    = "120"

[[group]]
name     = "cache"
topology = "replication"
nodes    = ["n1", "n2", "n3"]
port     = 6380
password = { file = "sessions.password" }
`

// laterGroup is a group that is added while both versions run.
const laterGroup = `
[[group]]
name     = "later"
topology = "replication"
nodes    = ["n1", "n2", "n3"]
port     = 6381
password = { file = "sessions.password" }
`

// TestUpgradeFrom010Long checks that a 0.1.0 fleet with data can be upgraded under writes,
// agents or coordinators first, and that output stays compatible.
//
//suite:ci
func TestUpgradeFrom010Long(t *testing.T) {
	t.Parallel()
	released, present := build(t, release010)
	t.Run("commands and flags", func(t *testing.T) {
		t.Parallel()
		sameHelp(t, released, present)
	})
	t.Run("the agents first", func(t *testing.T) {
		t.Parallel()
		f := bringUp(t, released, present)
		f.upgrade("agent n1", "agent n2")
		f.add("with an old coordinator and new agents", present)
		f.failover(released)
		f.crash()
		f.upgrade("agent n3", "coordinator n1", "coordinator n2")
		f.failover(present)
		f.checkPowerLoss()
	})
	t.Run("the coordinators first", func(t *testing.T) {
		t.Parallel()
		f := bringUp(t, released, present)
		f.upgrade("coordinator n1", "coordinator n2")
		f.add("with a new coordinator and old agents", released)
		f.failover(present)
		f.crash()
		f.upgrade("agent n1")
		f.replace(released, "agent n1")
		f.failover(released)
		f.upgrade("agent n1", "agent n2", "agent n3")
		f.checkPowerLoss()
	})
	t.Run("the spec is kept by group, and as one record again", func(t *testing.T) {
		t.Parallel()
		f := bringUp(t, released, present)
		f.upgrade("agent n1")
		f.migrate()
	})
	t.Run("an old coordinator takes over a removal", func(t *testing.T) {
		t.Parallel()
		f := bringUp(t, released, present)
		f.upgrade("agent n1", "agent n2", "agent n3")
		f.removedUnderTheRelease()
	})
}

// releasedFleet is a fleet created by a release, with its clients and expected state.
type releasedFleet struct {
	*site
	began   time.Time
	writers []*writer
	// processes holds the instance processes, and services the Consul services of a 0.1.0 fleet.
	processes map[string]string
	services  map[string]string
}

// bringUp creates the fleet using only 0.1.0.
func bringUp(t *testing.T, released, present program) *releasedFleet {
	t.Helper()
	_, addr := fleettest.StandIn(t)
	f := &releasedFleet{site: newSite(t, addr, released, present), began: time.Now()}
	f.write("sessions.password", password+"\n")
	f.write("fleet.toml", spec)
	for _, who := range []string{"coordinator n1", "coordinator n2", "agent n1", "agent n2", "agent n3"} {
		f.start(released, who)
	}
	f.run(released, "apply", "fleet.toml").Must(t)
	f.sameFiles()
	f.waitHealthy("the release alone")
	f.writers = []*writer{f.startWriter("sessions", "6379", ""), f.startWriter("cache", "6380", f.master("cache"))}
	f.processes, f.services = f.servers(), f.registered()
	f.checkUndisturbed("the release alone")
	return f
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

// add applies a spec with one more group.
func (f *releasedFleet) add(how string, by program) {
	f.t.Helper()
	f.write("fleet.toml", spec+laterGroup)
	f.run(by, "apply", "fleet.toml").Must(f.t)
	eventually(f.t, waitLimit, "a group is added "+how, func() string {
		if f.master("later") == "" {
			return f.run(f.present, "status").Stdout
		}
		return ""
	})
	f.writers = append(f.writers, f.startWriter("later", "6381", f.master("later")))
	f.checkUndisturbed("a group was added " + how)
}

// checkPowerLoss checks that the fully upgraded fleet keeps its data, roles and files across a power loss.
func (f *releasedFleet) checkPowerLoss() {
	f.t.Helper()
	const when = "the power came back to the upgraded fleet"
	masters := map[string]string{}
	for _, w := range f.writers {
		w.Stop()
		masters[w.group] = f.master(w.group)
	}
	before := f.world().Reports
	f.killAll()
	for _, who := range []string{"agent n1", "agent n2", "agent n3", "coordinator n1", "coordinator n2"} {
		f.start(f.present, who)
	}
	f.waitReported(before, "agent n1", "agent n2", "agent n3")
	f.waitHealthy(when)
	for group, master := range masters {
		if now := f.master(group); now != master {
			f.t.Errorf("%s: the master of %s is %s and was %s", when, group, now, master)
		}
	}
	for _, w := range f.writers {
		w.checkNothingLost(f.t, when)
	}
	stored := f.world().Spec
	if out := f.run(f.present, "apply", "fleet.toml").Must(f.t); !reflect.DeepEqual(f.world().Spec, stored) {
		f.t.Errorf("applying the release's spec again changed it:\n%s", out)
	}
	f.sameCommands(when)
}

// removedUnderTheRelease checks that a 0.1.0 leader refuses a group removal in progress, and that
// the group can be removed once a current coordinator leads.
func (f *releasedFleet) removedUnderTheRelease() {
	f.t.Helper()
	asked := func() fleet.Operation { return slices.Collect(maps.Values(f.world().Operations))[0] }
	f.setOnlyCoordinator(f.present)
	slow := f.daemons["agent n3"].Process // freezing it stalls the removal
	errtest.Must(f.t, slow.Signal(syscall.SIGSTOP))
	f.run(f.present, "group", "remove", "cache", "--yes").Must(f.t)
	eventually(f.t, waitLimit, "n2 has stopped what it ran of the group", func() string {
		n2 := f.world().Reports["n2"].Report
		if i := n2.Instance("redis-cache-6380"); i != nil && i.State == fleet.Running {
			return fmt.Sprintf("the request is %+v", asked())
		}
		return ""
	})
	f.setOnlyCoordinator(f.released)
	eventually(f.t, waitLimit, "the release refuses it", func() string {
		if op := asked(); op.Phase != fleet.OperationDone || !op.Refused {
			return fmt.Sprintf("the request is %+v", op)
		}
		return ""
	})
	errtest.Must(f.t, slow.Signal(syscall.SIGCONT))
	f.setOnlyCoordinator(f.present)
	f.run(f.present, "group", "remove", "cache", "--yes", "--wait", "--timeout", "1m").Must(f.t)
	f.run(f.present, "verify", "--wait", "--timeout", "1m").Must(f.t)
}

// setOnlyCoordinator makes p the only coordinator.
func (f *releasedFleet) setOnlyCoordinator(p program) {
	for _, who := range []string{"coordinator n1", "coordinator n2"} {
		f.stop(who, syscall.SIGTERM)
	}
	f.start(p, "coordinator n1")
}
