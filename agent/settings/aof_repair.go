package settings

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/text"
)

// repairInterval is the minimum time between two repairs of one process, each of which forks.
const repairInterval = time.Minute

// aofRepair tracks the rewrite that a process needs after it failed to write to its disk. An engine that removes a
// short write from its AOF can continue at the wrong offset. It reports no error, but cannot load the file (hazard D2).
type aofRepair struct {
	runID string
	// refusals is the last count of MISCONF errors. It also shows a failure between two polls, or while no agent ran.
	refusals int64
	// needed is set from a failure until a later rewrite has succeeded. requested is set while that rewrite runs.
	needed, requested bool
	triedAt           time.Time
}

// observe records a poll, and reports whether a rewrite should start now.
func (r *aofRepair) observe(info *redis.Info, now time.Time) (due bool) {
	if r.runID != info.RunID { // a new process has loaded its files
		*r = aofRepair{runID: info.RunID}
	}
	refusals := info.ErrorCounts["MISCONF"]
	failing := !info.AOFOK || !info.SaveOK && info.SaveStops
	failed := failing || refusals > r.refusals
	r.refusals = refusals
	switch {
	case info.Loading:
		r.requested = false
	case !info.AOF: // enabling it writes a new file
		r.needed, r.requested = false, false
	case failed:
		r.needed, r.requested = true, false
	case r.requested && !info.AOFRewrite:
		r.needed, r.requested = info.AOFRewriteFailed, false
	}
	busy := info.Loading || info.AOFRewrite || info.Snapshot || info.SyncInProgress
	return r.needed && !failing && !busy && now.Sub(r.triedAt) >= repairInterval
}

// rewriteSpace returns the free space that a rewrite needs, so that it does not fill the disk again.
func rewriteSpace(info *redis.Info) int64 { return min(info.UsedMemory, info.AOFSize) * 3 / 2 }

// repairAOF rewrites the AOF of a server whose disk works again. Only one server of the node forks for that at a time.
func (k *Checker) repairAOF(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	r := k.repairs.Of(g.ID)
	server, _ := k.Observer.Connections(g.ID)
	if server == nil || s.Info == nil || s.Unmoved || s.Facts.Identity != g.GroupID {
		r.requested = false
		return
	}
	if !r.observe(s.Info, k.Now()) {
		return
	}
	for _, other := range k.repairs {
		if other.requested {
			return
		}
	}
	const blocked = "cannot rewrite the AOF after a disk error, so the server may fail to restart"
	if free, err := osdep.FreeDisk(apply.Dir(k.DataDir, g.ID)); err == nil && free < rewriteSpace(s.Info) {
		k.Warn(g, blocked, "the rewrite starts when the disk has "+text.Bytes(rewriteSpace(s.Info))+" of free space")
		return
	}
	r.triedAt = k.Now()
	if err := k.Applier.Effects.Do(ctx, apply.LabelAOF, server.RewriteAOF); err != nil {
		k.Warn(g, blocked, err.Error())
		return
	}
	r.requested = true
	k.Warn(g, "rewriting the AOF after a disk error", "a failed write may have damaged it")
}
