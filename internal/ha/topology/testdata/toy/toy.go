// Package toy is a topology for TestAThirdTopology in which each server is the master of its own
// shard. It inherits all other behavior from replication.
package toy

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/replication"
	"github.com/redfleet/redfleet/internal/text"
)

// Topology implements a group of independent masters.
type Topology struct{ replication.Topology }

// Goal names each server's shard.
func (Topology) Goal(goal *fleet.InstanceGoal, _ fleet.GroupSpec, _ fleet.Group) {
	for i := range goal.Servers {
		goal.Servers[i].ID = fmt.Sprintf("shard-%d", i+1)
	}
}

// First starts a server as its shard's master.
func (Topology) First(fence.Case) fence.Decision {
	return fence.Start("own-shard", fleet.Addr{}, "nobody else has its shard")
}

// Return restarts a server as master unless its data is missing.
func (Topology) Return(c fence.Case) fence.Decision {
	if c.Self.HadData && !c.Self.HasData {
		return fence.Hold("shard-lost", "nobody else has its shard")
	}
	return fence.Start("own-shard", fleet.Addr{}, "nobody else has its shard")
}

// Checks replaces the single-master checks with a shard check.
func (Topology) Checks(common []health.Check) []health.Check {
	hold := slices.DeleteFunc(slices.Clone(common), func(c health.Check) bool { return c.Name != "reports" && c.Name != "instances" })
	return append(hold, health.Check{Name: "shards", Needs: fleet.KindRedis, Run: func(g health.Group, f *health.Finding) {
		f.Want, f.Seen = "each server a master", text.Count(len(g.Servers), "master")
		for _, s := range health.Live(g.Servers) {
			f.RelyOn(s)
			if s.Report.Redis.Role != fleet.RoleMaster {
				f.Fail(s.Node, "is no master")
			}
		}
	}})
}

// Verdict counts the shards.
func (Topology) Verdict(g health.Group, checks []fleet.Check) (fleet.GroupState, string) {
	for _, c := range checks {
		if !c.OK {
			return fleet.GroupDegraded, c.Seen + "."
		}
	}
	return fleet.GroupServing, text.Count(len(g.Servers), "shard") + " served."
}
