package settings

import (
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// gapRewriteInterval is the minimum time between two rewrites for a gap, each of which forks.
const gapRewriteInterval = 10 * time.Second

// aofGap tracks whether a process has writes in memory that its AOF lacks. Valkey 9.1 makes the snapshot of a full sync
// the base of its AOF, and does not append the writes that it buffered during a dual-channel sync.
type aofGap struct {
	runID       string
	suspected   bool
	rewrittenAt time.Time
}

// checkAOFGap adds a gap to the facts until a rewrite has replaced the base. It does not depend on the directive, which
// may have been turned off since the sync.
func (k *Checker) checkAOFGap(g fleet.InstanceGoal, s *observe.Seen) {
	gap, info := &k.drift.Of(g.ID).aofGap, s.Info
	if gap.runID != info.RunID {
		promoted := info.Role == fleet.RoleMaster && info.SecondOffset > 0 // and no longer shows how it synced
		*gap = aofGap{runID: info.RunID, suspected: promoted}
	}
	gap.suspected = info.AOF && (gap.suspected || info.BufferedSync)
	if !gap.suspected {
		return
	}
	reused, err := rdb.BaseIsSnapshot(apply.Dir(k.DataDir, g.ID), rdb.DefaultNames())
	if err != nil { // a rewrite is replacing the files, or aofIsGone will have them recreated
		return
	}
	gap.suspected, s.Facts.Drift.AOFGap = reused, reused
	if reused && !info.AOFRewrite && !info.SyncInProgress && k.Now().Sub(gap.rewrittenAt) >= gapRewriteInterval {
		gap.rewrittenAt, s.Facts.Drift.RewriteDue = k.Now(), true
		k.Warn(g, "rewriting the AOF", "it may lack the writes made during a dual-channel sync")
	}
}

// ReplicaHasAOFGap reports whether a replica's files may lack writes that it has acknowledged.
func ReplicaHasAOFGap(s observe.Seen) bool {
	return s.Facts.Drift.AOFGap && s.Info != nil && s.Info.Role == fleet.RoleReplica
}
