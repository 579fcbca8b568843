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

// TestColdStartFromTheReleaseLong starts the current version after a power failure. Every server restarts, so the
// election has only the positions and records that the release left on the disks.
//
//suite:ci
func TestColdStartFromTheReleaseLong(t *testing.T) {
	t.Parallel()
	released, present := build(t)
	f := bringUpSynchronous(t, released, present)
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
}

// inSyncRecord returns the record on a node's disk.
func (s *site) inSyncRecord(node string) (r insync.Record) {
	s.t.Helper()
	errtest.Must(s.t, json.Unmarshal([]byte(s.read(node+"/data/redis-sessions-6379/in-sync.json")), &r))
	return r
}
