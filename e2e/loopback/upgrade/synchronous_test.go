//go:build long

package upgrade

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// spec040 has a synchronous group. The long failure detection times prevent failovers on a busy host.
const spec040 = `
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

// spec050 has format 5. Its default user is denied writes that a named user may run, which only an existing group may keep.
const spec050 = spec040 + `
[[group.user]]
name     = "ops"
commands = ["+@all"]
keys     = ["~*"]

[group.default_user]
commands = ["+@all", "-flushall", "-flushdb", "-keys"]
`

// TestUpgradeFrom040Long upgrades a synchronous group of 0.4.0 under writes. No confirmed write may be lost.
//
//suite:ci
func TestUpgradeFrom040Long(t *testing.T) {
	t.Parallel()
	upgradeSynchronous(t, release040, spec040)
}

// TestUpgradeFrom050Long does the same for a group of 0.5.0 that has rules for the default user.
//
//suite:ci
func TestUpgradeFrom050Long(t *testing.T) {
	t.Parallel()
	upgradeSynchronous(t, release050, spec050)
}

func upgradeSynchronous(t *testing.T, release, spec string) {
	t.Helper()
	released, present := build(t, release)
	t.Run("node by node", func(t *testing.T) {
		t.Parallel()
		f := bringUpSynchronous(t, released, present, spec)
		before := f.inSyncRecord("n1")
		f.upgrade("agent n1", "coordinator n1")
		f.reloadProxy(1, "sessions")
		if now := f.inSyncRecord("n1"); now.Term != before.Term || !now.Related(before) {
			t.Errorf("the upgrade changed the in-sync record from %+v to %+v", before, now)
		}
		f.crash()
		f.upgrade("agent n2", "coordinator n2")
		f.failover(released)
		f.upgrade("agent n3", "proxy n2")
		f.stopWriters()
		f.run(present, "plan", "fleet.toml", "--detailed-exitcode").Must(t)
		f.run(released, "plan", "fleet.toml", "--detailed-exitcode").Must(t)
	})
	// Every server restarts, so the election has only the positions and records that the release left on the disks.
	t.Run("during a power failure", func(t *testing.T) {
		t.Parallel()
		f := bringUpSynchronous(t, released, present, spec)
		before, reports := f.inSyncRecord("n1"), f.world().Reports
		f.killAll()
		for _, who := range synchronousDaemons {
			f.start(present, who)
		}
		f.waitReported(reports, "agent n1", "agent n2", "agent n3")
		f.processes = nil
		f.checkUndisturbed("the power came back")
		f.stopWriters()
		if now := f.inSyncRecord("n1"); now.Term <= before.Version || !now.Related(before) {
			t.Errorf("the in-sync record %+v does not continue %+v", now, before)
		}
	})
}

var synchronousDaemons = []string{"proxy n1", "proxy n2", "coordinator n1", "coordinator n2", "agent n1", "agent n2", "agent n3"}

// bringUpSynchronous creates the fleet using only the release, and writes through both proxies.
func bringUpSynchronous(t *testing.T, released, present program, spec string) *releasedFleet {
	t.Helper()
	_, addr := fleettest.StandIn(t)
	f := &releasedFleet{site: newSite(t, addr, released, present), began: time.Now()}
	f.write("app.password", password+"\n")
	f.write("fleet.toml", spec)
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

// inSyncRecord returns the record on a node's disk.
func (s *site) inSyncRecord(node string) (r insync.Record) {
	s.t.Helper()
	errtest.Must(s.t, json.Unmarshal([]byte(s.read(node+"/data/redis-sessions-6379/in-sync.json")), &r))
	return r
}
