package planned

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// pollInterval is the delay between checks of the group's health.
const pollInterval = 250 * time.Millisecond

// Idle returns the result of an unnecessary switchover: the master is already on another node.
func Idle(o Options, f Finding) drill.Switched {
	d := drill.Switched{Move: Observer{o, f}.Move(time.Now()), Whole: true, Warnings: []string{}}
	d.MasterAfter = d.MasterBefore
	return d
}

// Run performs a switchover and waits until the group is healthy. It unlocks before waiting. The result is empty if
// nothing was started. Errors other than ErrLocked and ErrRefused come from package switchover or from Consul.
func Run(ctx context.Context, o Options) (d drill.Switched, err error) {
	o.Kind = drill.Failover
	var ob *Observer
	var began time.Time
	var out switchover.Outcome
	var failed error
	err = WithLock(ctx, o, func(ctx context.Context, f Finding, _ string) error {
		if o.Lease == "" && o.To != "" && len(f.Target.Servers) > 2 {
			return fmt.Errorf("%w: a switchover to %s needs a coordinator, and none picked up the request; start one, or omit --to", ErrRefused, o.To)
		}
		recordRequest(ctx, o, f.Master.Node)
		if o.Starting != nil {
			o.Starting()
		}
		ob, began = &Observer{o, f}, time.Now()
		out, failed = switchover.Run(ctx, switchover.Options{Via: f.via, Target: f.Target, Password: f.password,
			Master: f.Master, Ask: f.Ask, To: o.To, Effects: o.Effects, Tell: o.Tell})
		d = drill.Switched{Move: ob.Move(began), HeldMS: out.Held.Milliseconds(), Warnings: append([]string{}, out.Warnings...)}
		return failed
	})
	if ob == nil {
		return d, err
	}
	if o.Moved != nil {
		o.Moved()
	}
	recordPause(ctx, o, out, failed)
	if o.Drill == "" && !errors.Is(err, switchover.ErrUnchanged) { // a drill does its own waiting
		o.Tell("waiting for the group to become healthy")
		err = errors.Join(err, ob.awaitHealthy(ctx, &d, out.To.Node, began))
	}
	d.MasterAfter = ob.MasterNode(ctx)
	return d, err
}

// awaitHealthy waits until the group is healthy with its master on the given node.
func (ob Observer) awaitHealthy(ctx context.Context, d *drill.Switched, master string, began time.Time) error {
	for {
		if d.Why = ob.Unsettled(ctx, master); d.Why == "" || time.Since(began) >= ob.Options.Timeout {
			break
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return fmt.Errorf("stopped waiting: %w", err)
		}
	}
	d.Whole, d.WholeMS = d.Why == "", time.Since(began).Milliseconds()
	return nil
}
