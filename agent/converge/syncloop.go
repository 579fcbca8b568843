package converge

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// EndSyncLoop stops a replica that keeps requesting full syncs, since its master has to write a snapshot for each.
const EndSyncLoop Kind = "end-sync-loop"

// RuleSyncLoop keeps such a replica stopped for a while.
const RuleSyncLoop = "sync-loop"

// A replica stays stopped for firstSyncPause, and twice as long after each further stop, up to longestSyncPause.
const (
	firstSyncPause   = time.Minute
	longestSyncPause = 64 * time.Minute
)

func endSyncLoop(g *fleet.InstanceGoal, in Instance, now time.Time) []Step {
	r := in.Redis
	if r.SyncLoop == "" || in.Unit.Stopping {
		return nil
	}
	loop := SyncLoop{Stops: in.Memory.SyncLoop.Stops + 1, At: now.UnixMilli(), Master: r.Master, Change: newestChange(g), Reason: r.SyncLoop}
	return []Step{{Kind: EndSyncLoop, Instance: g.ID, SyncLoop: loop, Reason: loop.cause()}}
}

func newestChange(g *fleet.InstanceGoal) int { return max(g.Settings, g.Upgrade) }

func (l SyncLoop) cause() string {
	return fmt.Sprintf("it kept requesting full syncs from %s (%s)", l.Master, l.Reason)
}

// holdAfterSyncLoop delays the start of a replica that was stopped for a sync loop. It starts immediately if its master
// is another server, is down or cannot accept writes without it, and if its settings or engine have changed.
func holdAfterSyncLoop(g *fleet.InstanceGoal, in Instance, d fence.Decision, now time.Time) fence.Decision {
	l := in.Memory.SyncLoop
	if l.Stops == 0 || upstream(g, in, d) != l.Master || l.Change != newestChange(g) || in.Memory.Override.Allows(RuleSyncLoop, now) {
		return d
	}
	pause := syncPause(l.Stops)
	serves := slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Addr == l.Master && s.Role == fleet.RoleMaster })
	if !serves || linkedTo(in.Servers, l.Master) < ReplicasNeeded(g) || !within(now, l.At, pause) {
		return d
	}
	return fence.Hold(RuleSyncLoop, fmt.Sprintf("%s and is stopped for %s to protect the master; fix the cause, and to retry sooner run on its node: redfleet fence %s --force %s",
		l.cause(), fleet.Duration(pause), g.ID, RuleSyncLoop))
}

// ReplicasNeeded returns how many replicas a group's master needs to accept writes.
func ReplicasNeeded(g *fleet.InstanceGoal) int {
	if g.Synchronous > 0 {
		return fleet.Majority(len(g.Servers)) - 1
	}
	return int(number(g.Config.Value("min-replicas-to-write", "min-slaves-to-write")))
}

// linkedTo counts the servers that are replicating from a master.
func linkedTo(servers []fence.ServerView, master fleet.Addr) int {
	return len(slices.DeleteFunc(slices.Clone(servers), func(s fence.ServerView) bool { return !s.LinkUp || !s.Follows(master) }))
}

// syncPause returns how long a replica waits for its next full sync after a number of attempts.
func syncPause(attempts int) time.Duration {
	pause := firstSyncPause
	for range attempts - 1 {
		pause = min(2*pause, longestSyncPause)
	}
	return pause
}

// within reports whether now is less than d after a Unix time in milliseconds. It is false if the clock was set back.
func within(now time.Time, at int64, d time.Duration) bool {
	since := now.Sub(time.UnixMilli(at))
	return since >= 0 && since < d
}
