package converge

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Skips records that a replica failed to run a write from its master. Its offset counts that write, so only a full sync
// repairs it. The engine's own count does not survive a restart or CONFIG RESETSTAT.
type Skips struct {
	// Lacking is set until that sync. Resyncing is set if the server was started so that its next sync is a full one.
	Lacking   bool `json:"lacking,omitempty"`
	Resyncing bool `json:"resyncing,omitempty"`
	// Restarts counts the recent starts with Lacking set. At is the last one, in Unix milliseconds, and Change was then
	// the newest change of settings or engine in its goal.
	Restarts int   `json:"restarts,omitempty"`
	At       int64 `json:"at,omitempty"`
	Change   int   `json:"change,omitempty"`
	// Cause names the command that failed, if the log shows it.
	Cause string `json:"cause,omitempty"`
	// Baseline is failures.Watch.Baseline of the process RunID. Both are empty if it is 0.
	RunID    string `json:"run_id,omitempty"`
	Baseline int64  `json:"baseline,omitempty"`
}

// BaselineOf returns the baseline of a process.
func (k Skips) BaselineOf(runID string) int64 {
	if k.RunID != runID {
		return 0
	}
	return k.Baseline
}

// Explained returns k with the details of a poll. A master's baseline is not stored, because its clients change it.
func (k Skips) Explained(r *Redis, runID string, baseline int64, cause string) Skips {
	k.Cause = cmp.Or(cause, k.Cause)
	if !k.Lacking {
		k.Cause = ""
	}
	switch {
	case r.Role == fleet.RoleMaster:
	case baseline == 0:
		k.RunID, k.Baseline = "", 0
	default:
		k.RunID, k.Baseline = runID, baseline
	}
	return k
}

// Observed returns k after a poll of the server. failed is set if the process has skipped a write.
func (k Skips) Observed(r *Redis, failed bool) Skips {
	switch {
	case r.Role == fleet.RoleMaster, k.Resyncing && r.LinkUp && !failed:
		k.Lacking, k.Resyncing = false, false
	case failed && r.LinkDownFor >= 0: // a replica that has no link yet may still sync in full
		k.Lacking, k.Resyncing = true, false
	}
	return k
}

// Restarted returns k after a start. resyncs is set if the server cannot continue with a partial sync.
func (k Skips) Restarted(g *fleet.InstanceGoal, resyncs bool, now time.Time) Skips {
	if k.Change != newestChange(g) || !within(now, k.At, 2*longestSyncPause) {
		k.Restarts = 0
	}
	if !k.Resyncing {
		k.Restarts++
	}
	k.Resyncing, k.At, k.Change = resyncs, now.UnixMilli(), newestChange(g)
	return k
}

// resyncTurn is how long one server of a group may begin its restart. An equal gap follows, so that the next server
// sees that restart. Turns follow the wall clock, because they must work without Consul, and a server that cannot
// restart must not hold up the others.
const resyncTurn = 2 * time.Second

// ResyncDue reports whether a replica that has skipped a write may now restart for a full sync, if the other servers
// allow that. While the modules change or a restart is due anyway, the rollout decides.
func ResyncDue(g *fleet.InstanceGoal, in Instance, now time.Time) bool {
	r, k := in.Redis, in.Memory.Skips
	inRollout := g.ModulesChange || g.Restart > in.Memory.Restarted
	backingOff := k.Change == newestChange(g) && within(now, k.At, syncPause(k.Restarts))
	if !k.Lacking || !r.Skipped || !r.LinkUp || r.DiskError || in.Unit.Stopping || inRollout || backingOff {
		return false
	}
	if in.Detached() && !g.Config.Persistent() { // a standby starts without a master, and so keeps its snapshot
		return false
	}
	own := slices.IndexFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == g.Addr })
	return own >= 0 && now.UnixMilli()/resyncTurn.Milliseconds()%int64(2*len(g.Servers)) == int64(2*own)
}

// planResync restarts the replica, because no command makes a cluster's replica sync in full. That also resets the
// engine's count of failed commands, on which switchovers and backups rely.
func planResync(g *fleet.InstanceGoal, r *Redis) []Step {
	if !r.MayResync || r.Priority != 0 {
		return nil
	}
	return []Step{{Kind: Restart, Instance: g.ID, Reason: "it has skipped a write from its master, and needs a full sync"}}
}
