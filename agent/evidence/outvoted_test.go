package evidence

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// TestOutvoted polls the group of the master on n1 at seconds 0, 4 and 8. Each case changes the second poll.
func TestOutvoted(t *testing.T) {
	type group struct {
		servers   []switchover.Server
		sentinels []switchover.Sentinel
	}
	for name, c := range map[string]struct {
		edit func(group)
		want bool
	}{
		"a majority names n2":   {func(group) {}, true},
		"a majority names n1":   {func(g group) { g.sentinels[1].Names = addr("n1") }, false},
		"a sentinel is silent":  {func(g group) { g.sentinels[1].Error = "timeout" }, false},
		"a failover is running": {func(g group) { g.sentinels[0].Flags = "master,failover_in_progress" }, false},
		"n2 is a replica":       {func(g group) { g.servers[1].Role = fleet.RoleReplica }, false},
	} {
		var o Outvoted
		for _, second := range []int64{0, 4, 8} {
			g := group{
				[]switchover.Server{{Addr: addr("n1"), Role: fleet.RoleMaster}, {Addr: addr("n2"), Role: fleet.RoleMaster}},
				[]switchover.Sentinel{{Names: addr("n1")}, {Names: addr("n2")}, {Names: addr("n2")}},
			}
			if second == 4 {
				c.edit(g)
			}
			by, yes := o.Observe(time.Unix(second, 0), addr("n1"), g.servers, g.sentinels)
			if yes != (c.want && second == 8) || yes && by.Addr != addr("n2") {
				t.Errorf("%s: at second %d, %t by %s", name, second, yes, by.Addr)
			}
		}
	}
}
