package agent

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/failures"
)

// reportFailedWrite records an event if the server of a synchronous group has exited because it could not run a write.
// It compares process IDs, because systemd can restart the server between two polls.
func (a *agent) reportFailedWrite(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) {
	in, unit := a.instances.of(g.ID), s.Facts.Unit
	if g.Kind != fleet.KindRedis || g.Synchronous == 0 || unit.State == "" || unit.PID == in.lastPID {
		return
	}
	exited := in.lastPID
	if in.lastPID = unit.PID; exited == 0 {
		return
	}
	if f, found := failures.Fatal(string(a.readLog(ctx, g, 0)), exited); found {
		why := "it must not confirm a write that it lacks, so it restarts and syncs in full; its log has the error"
		if f.Harmless {
			why = "the module replicates this error, and the engine cannot tell it from a skipped write; " +
				`avoid the error, or set on_replica_error = "resync"`
		}
		a.pub.RecordEvent(fleet.Event{Group: g.Group, Why: why,
			What: fmt.Sprintf("%s on %s exited because it could not run a write from its master (%s)",
				g.ID, a.cfg.Node, f)})
	}
}

// readLog returns the end of an instance's log, or nil. See Platform.LogTail for extra.
func (a *agent) readLog(ctx context.Context, g fleet.InstanceGoal, extra int64) []byte {
	return a.platform.LogTail(ctx, g.ID, a.applier.LogFile(g), extra)
}
