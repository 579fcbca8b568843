package converge

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// planSentinelJoin lets a sentinel added to a serving group start without a majority, since all sentinels may
// be new. It monitors the master that all responding members name, even a stopped master whose
// fence is waiting for sentinels. So does a sentinel that lost its file, if an operator overrides no-majority while
// no master responds, or if its group starts empty. For any other sentinel, it returns held.
func planSentinelJoin(g *fleet.InstanceGoal, c fence.Case, held fence.Decision) fence.Decision {
	if g.StartEmpty != nil {
		named, _, _ := fleet.MostNamed(c.Sentinels, fence.SentinelView.Vote)
		return fence.Start(fence.RuleForced, cmp.Or(named, g.StartEmpty.Master), "its group starts empty")
	}
	self := func(m fleet.Member) bool { return m.Addr == g.Addr && slices.Contains(g.Joining.Sentinels, m.Node) }
	added := g.Joining != nil && slices.ContainsFunc(g.Sentinels, self)
	if forced := c.Forced && held.Rule == "no-master"; !added && !forced {
		return held
	}
	if added && g.Joining.Await {
		return fence.Hold("await-servers", "it is new, and not all of the servers' agents know about it yet")
	}
	named := map[fleet.Addr]bool{}
	for _, s := range c.Servers {
		if s.Role == fleet.RoleMaster {
			named[s.Addr] = true
		} else {
			named[s.Master] = true
		}
	}
	for _, v := range c.Sentinels {
		named[v.Names] = true
	}
	delete(named, fleet.Addr{}) // from members that did not respond
	for _, m := range g.Servers {
		if len(g.Servers) == 1 || len(named) == 1 && named[m.Addr] {
			return fence.Start("joins", m.Addr, "it is new, and all responding members report "+m.Addr.String()+" as the master")
		}
	}
	return fence.Hold("no-master", "it is new, and the responding members do not agree on a server of the group as the master")
}
