package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Idle returns the result of an unnecessary switchover: the master is already on another node.
func Idle(o Options, f Finding) drill.Switched {
	d := drill.Switched{Move: move(o, f, time.Now()), Whole: true, Warnings: []string{}}
	d.MasterAfter = d.MasterBefore
	return d
}

// Failover performs a switchover without test clients and waits until the group is healthy. It has
// a drill's preconditions and lock, but unlocks before waiting. The result is empty if nothing was
// started. Errors other than ErrLocked and ErrRefused come from package switchover or from Consul.
func Failover(ctx context.Context, o Options) (d drill.Switched, err error) {
	o.Kind = drill.Failover
	var c *course
	var began time.Time
	var out switchover.Outcome
	var failed error
	err = judged(ctx, o, func(ctx context.Context, f Finding, password secret.Password) error {
		if o.Lease == "" && o.To != "" && len(f.Target.Servers) > 2 {
			return fmt.Errorf("%w: a switchover to %s needs a coordinator, and none picked up the request; start one, or omit --to", ErrRefused, o.To)
		}
		noteAsked(ctx, o, f.Master.Node)
		if o.begins != nil {
			o.begins()
		}
		c, began = &course{o: o, f: f, password: password}, time.Now()
		out, failed = switchover.Run(ctx, switchover.Options{Via: f.via, Target: f.Target, Password: password, Master: f.Master, Ask: f.Ask, To: o.To, Effects: o.Effects, Tell: o.Tell})
		d = drill.Switched{Move: move(o, f, began), HeldMS: out.Held.Milliseconds(), Warnings: append([]string{}, out.Warnings...)}
		return failed
	})
	if c == nil {
		return d, err
	}
	if o.Moved != nil {
		o.Moved()
	}
	noteHeld(ctx, o, out, failed)
	if o.Drill == "" && !errors.Is(err, switchover.ErrUnchanged) { // a drill does its own waiting
		o.Tell("waiting for the group to become healthy")
		err = errors.Join(err, c.settle(ctx, &d, out.To.Node, began))
	}
	d.MasterAfter = c.named(ctx)
	return d, err
}

// settle waits until the group is healthy with its master on the given node.
func (c *course) settle(ctx context.Context, d *drill.Switched, master string, began time.Time) error {
	for d.Why = c.unsettled(ctx, master); d.Why != "" && time.Since(began) < c.o.Timeout; d.Why = c.unsettled(ctx, master) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("stopped waiting: %w", ctx.Err())
		case <-time.After(pause):
		}
	}
	d.Whole, d.WholeMS = d.Why == "", time.Since(began).Milliseconds()
	return nil
}
