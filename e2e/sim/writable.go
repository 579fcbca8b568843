package sim

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// twoMasters is how long two servers may appear writable without a partition or freeze. It is only
// two polls, because a restarted master must become a replica before it accepts a write.
const twoMasters = 2 * masterPollInterval

const masterPollInterval = 50*time.Millisecond + 17*time.Nanosecond

// watchMasters fails the run if two servers accept writes at the same time
// (docs/operations/guarantees.md, "Two masters"). It skips schedules with faults that allow this,
// such as partitions, freezes and read-only disks. It ignores a server whose
// sentinel exited before announcing the promotion.
func (w *World) watchMasters(ctx context.Context) {
	if !w.schedule.oneMaster() {
		return
	}
	w.waits.Go(func() {
		var t twoMastersTimer
		for ctx.Err() == nil {
			pause(ctx, masterPollInterval)
			masters := slices.DeleteFunc(w.takesWrites(), w.promotedUnannounced)
			if t.tooLong(w.now(), masters) {
				w.fail("two-masters", "%v take writes at once for more than %v", masters, twoMasters)
				return
			}
		}
	})
}

func (w *World) promotedUnannounced(name string) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.name == name && w.unannounced.has(fleet.Addr{Host: n.host, Port: 6379})
	})
}

// twoMastersTimer records since when two masters have been seen, or 0.
type twoMastersTimer struct{ since time.Duration }

// tooLong records a poll and reports whether twoMasters is exceeded.
func (t *twoMastersTimer) tooLong(now time.Duration, masters []string) bool {
	switch {
	case len(masters) < 2:
		t.since = 0
	case t.since == 0:
		t.since = now
	}
	return t.since > 0 && now-t.since > twoMasters
}

// takesWrites returns the nodes whose server in group "main" is a master and has finished loading.
func (w *World) takesWrites() []string {
	var out []string
	for _, n := range w.nodes {
		p := w.systemd[n.host].find("redis-main")
		if p == nil {
			continue
		}
		if p.TakesWrites() {
			out = append(out, n.name)
		}
	}
	return out
}

// split lists the faults that can briefly leave two masters in any Sentinel deployment.
var split = []Kind{
	Cut, CutOneWay, Isolate, Slow, FreezeRedis, FreezeHost, ReadOnly, LoseData, LoseDisk, PowerOffAll, EndInSync, Duplicate, RemoveNode, ReplaceNode,
	RollBackData, RollBackDisk, WipeData, Partition,
}

// oneMaster reports whether no scheduled fault can cause two masters. After a failed or aborted
// shutdown only the master's agent blocks its writes, so a frozen agent counts too.
func (s Schedule) oneMaster() bool {
	if (s.has(StopAbort) || s.has(StopRedis)) && (s.has(FreezeAgent) || s.has(FreezeSelf)) {
		return false
	}
	return !slices.ContainsFunc(s.Events, func(e Event) bool { return slices.Contains(split, e.Kind) })
}
