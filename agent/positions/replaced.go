package positions

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

// replaced reports whether the server is still a master although its sentinel has switched to another, as after a pause or
// a partition. A server that was just promoted has a new replication ID, and so does not count.
func (ro *round) replaced() bool {
	switch {
	case !ro.last.Master || !ro.last.Running || ro.in.Named == fleet.Addr{},
		!roles.OwnerOf(ro.goal, ro.in.Facts.Detached()).Allows(roles.NewestCopy):
		return false
	case ro.in.Named == ro.goal.Addr:
		ro.namedAs = ro.info.ReplID
		return false
	}
	return ro.namedAs == ro.info.ReplID
}

// demoteIfBehind demotes a replaced master whose successor is down. Nothing else would, and Sentinel lists it as an
// eligible replica, so the next failover could select it and erase the successor's writes.
func (ro *round) demoteIfBehind(ctx context.Context, c fence.Copies) {
	v := c.Verdict()
	successorRuns := slices.ContainsFunc(c.Answers, func(a newest.Answer) bool { return a.Node != ro.node && a.Master && a.Running })
	if successorRuns || v.Outcome != newest.Behind && v.Outcome != newest.Awaits {
		return
	}
	if err := ro.Demote(ctx, *ro.goal, ro.servers[ro.goal.Addr], ro.in.Named); err != nil {
		ro.Log.WithError(err).Warn("cannot demote the replaced master; retrying")
		return
	}
	e := fleet.Event{Group: ro.goal.Group, What: "demoted the old master on " + ro.node,
		Why: "the sentinels had replaced it, and the copy on " + v.Node + " is newer"}
	ro.Log.Warn(e.What + ": " + e.Why)
	ro.Report(e)
}
