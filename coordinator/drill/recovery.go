package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// readBackTimeout is the timeout for reading back the servers' data.
const readBackTimeout = 5 * time.Second

// awaitRecovery waits for the group to recover, and records in r.fault when it did or why it did not.
func (r *drillRun) awaitRecovery(ctx context.Context) {
	deadline := r.fault.Healed + r.o.Timeout
	if r.o.Kind == drill.Isolate {
		r.o.Progress("%s is isolated from its peers for %s", r.f.Master.Node, r.o.Cut)
	}
	r.o.Progress("waiting for the group to become healthy")
	for {
		why := "the partition has not ended yet"
		if r.r.Now() >= r.fault.Healed {
			if why = r.whyNotRecovered(ctx); why == "" {
				return
			}
		}
		r.fault.Why = why
		if r.r.Now() > deadline {
			left := time.Until(r.o.lastAdvance(ctx).Add(r.o.Timeout))
			keysLast := r.r.Now()+2*r.o.Timeout < keyTTL // expired keys would look like lost writes
			if left <= 0 || !keysLast || r.o.Client.RenewSession(ctx, r.session) != nil {
				return
			}
			deadline = r.r.Now() + left
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			r.fault.Why = fmt.Sprintf("stopped waiting (%v); %s", err, why)
			return
		}
	}
}

// lastAdvance returns when a server of the group last made progress, or zero if that is unknown or Extend is not set.
func (o Options) lastAdvance(ctx context.Context) time.Time {
	if !o.Extend {
		return time.Time{}
	}
	state, _ := records.LoadGroup(ctx, o.Client, o.Fleet, o.Group, time.Now())
	return state.LastAdvance(o.Group)
}

// whyNotRecovered returns why the group has not recovered yet. Otherwise it reads back each server's data,
// records the recovery time and returns "".
func (r *drillRun) whyNotRecovered(ctx context.Context) string {
	if _, last := r.r.Acknowledged(); last < r.fault.Start || r.r.Now()-last > time.Second {
		return "writes are not being acknowledged"
	}
	if writer := r.r.Stuck(r.fault.Healed); writer != "" {
		return "the writes of test client " + writer + " are not being acknowledged"
	}
	at := r.r.Now()
	if why := r.group.Unsettled(ctx, ""); why != "" {
		return why
	}
	checkCtx, cancel := context.WithTimeout(ctx, readBackTimeout)
	defer cancel()
	if err := r.r.ReadBack(checkCtx); err != nil {
		return err.Error()
	}
	r.fault.Whole, r.fault.Why = at, ""
	return ""
}
