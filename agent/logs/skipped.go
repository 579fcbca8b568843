package logs

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/failures"
)

// ReportFailedWrite records an event if the server of a synchronous group has exited because it could not run a write.
// It compares process IDs, because systemd can restart the server between two polls.
func (r *Reader) ReportFailedWrite(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) {
	in, unit := r.instances.Of(g.ID), s.Facts.Unit
	if g.Kind != fleet.KindRedis || g.Synchronous == 0 || unit.State == "" || unit.PID == in.lastPID {
		return
	}
	exited := in.lastPID
	in.lastPID = unit.PID
	if exited == 0 {
		return
	}
	if f, found := failures.Fatal(string(r.Read(ctx, g, 0)), exited); found {
		why := "it must not confirm a write that it lacks, so it restarts and syncs in full; its log has the error"
		if f.Harmless {
			why = "the module replicates this error, and the engine cannot tell it from a skipped write; " +
				`avoid the error, or set on_replica_error = "resync"`
		}
		r.Report(fleet.Event{Group: g.Group, Why: why,
			What: fmt.Sprintf("%s on %s exited because it could not run a write from its master (%s)",
				g.ID, r.Node, f)})
	}
}
