package endpoints

import (
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// attractsReads reports whether a replica keeps its tag. As on a proxy's read port, it must have the data, and must have
// been in contact with its group within fleet.MaxReplicaSilence.
func (r *RoleChecks) attractsReads(g fleet.InstanceGoal, s observe.Seen, seen map[fleet.InstanceID]observe.Seen) bool {
	if s.Facts.Memory.AwaitsData && !s.Info.LinkUp {
		return false
	}
	canFailOver := (len(g.Sentinels) > 0 || g.Cluster != nil) && !s.Facts.Detached()
	if !canFailOver || converge.SpecSetsStaleReads(&g) {
		return true
	}
	now := s.Facts.SinceBoot
	contact, known := r.contacts[g.ID]
	switch {
	case lacksMaster(g, s, seen):
		return true
	case s.Info.LinkUp:
		contact = now - s.Info.LinkIdle
	case !known && s.Info.LinkDownFor < 0:
		contact = now - s.Info.Uptime
	case !known:
		contact = now - s.Info.LinkDownFor
	}
	r.contacts[g.ID] = contact
	// The master of an idle cluster sends only these pings.
	ping, _ := strconv.Atoi(g.Config.Value("repl-ping-replica-period", "repl-ping-slave-period"))
	return now-contact < max(fleet.MaxReplicaSilence, 2*time.Duration(ping)*time.Second)
}

// lacksMaster reports whether the sentinels, the cluster or most agents have confirmed that a replica has no master.
func lacksMaster(g fleet.InstanceGoal, s observe.Seen, seen map[fleet.InstanceID]observe.Seen) bool {
	if c := s.Facts.Cluster; c != nil {
		if master, _ := c.View.Node(c.View.Self().Follows); master.Failed {
			return true
		}
	}
	for _, m := range g.Sentinels {
		local := seen[fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)].Facts.Sentinel
		if local != nil && local.Replaces {
			return true
		}
	}
	c := s.Facts.Copies
	return len(c.Answers) >= fleet.Majority(len(c.Voters)) &&
		!slices.ContainsFunc(c.Answers, func(a newest.Answer) bool { return a.Master && a.Running })
}
