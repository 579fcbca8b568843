package sentinel

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// noMajority blocks an instance because too few sentinels agree on a master. An operator's override
// substitutes for the missing responses, but never contradicts those received.
func noMajority(c fence.Case, reason string) fence.Decision {
	if !c.Forced {
		return fence.Hold(fence.RuleNoMajority, reason)
	}
	const forced = "an operator overrode the rule " + fence.RuleNoMajority
	if v, ok := switching(c.Sentinels); ok {
		return fence.Hold("failover-under-way", fmt.Sprintf("the sentinel on %s is performing a failover", v.Node))
	}
	masters := slices.DeleteFunc(slices.Clone(c.Servers), func(s fence.ServerView) bool { return s.Role != fleet.RoleMaster })
	_, succeeded := fence.Succeeded(c)
	switch {
	case len(masters) == 1 && (succeeded || !c.Self.HasData):
		return fence.Follow(c, fence.RuleForced, masters[0].Addr, fmt.Sprintf("%s, and %s is running as master", forced, masters[0].Addr))
	case len(masters) > 0:
		return fence.Hold("second-master", fmt.Sprintf("%s is running as master and may have different data: stop the server whose data "+
			"you do not want, or move the data files out of this instance's directory", masters[0].Addr))
	case !c.Self.Ran && !c.Self.HasData && !c.Self.HadData:
		return fence.Hold("no-master", "it is new on this node, and no master is responding: start the master first")
	}
	for _, v := range c.Sentinels {
		if v.Names != (fleet.Addr{}) && v.Names != c.Self.Addr {
			return fence.Hold("newer-epoch", fmt.Sprintf("the sentinel on %s names %s as the master: start that server; if it is lost, "+
				"stop that sentinel first, which gives up the writes that only that server has (the amount is unknown)", v.Node, v.Names))
		}
	}
	if d, held := fence.AwaitAnswered(c); held {
		return d
	}
	return fence.Start(fence.RuleForced, fleet.Addr{}, forced+", and no responding instance knows of another master")
}
