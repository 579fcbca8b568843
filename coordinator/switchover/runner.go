package switchover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	// healthInterval is the delay between checks of the group's health.
	healthInterval = 250 * time.Millisecond
	// defaultRecoveryTimeout applies to an operation without Within.
	defaultRecoveryTimeout = 2 * time.Minute
)

// Runner performs switchovers, in the leading coordinator or in the command line. The request is the operation's
// record. It names one group, and optionally the Node that the master must still be on.
type Runner struct {
	Client *consul.Client
	Fleet  string
	Key    secret.Key
	// Network connects to the group. The zero value uses the host's network.
	Network redis.Network
	// Lease is the coordinator's session, or empty in the command line.
	Lease string
	// Shared lets the coordinator's concurrent switchovers share the lock.
	Shared  *Shared
	Effects effect.Runner
	// Random is replaced by the simulation; nil is crypto/rand.
	Random io.Reader
	// Progress reports progress.
	Progress func(format string, args ...any)
	// Starting, if set, is called just before writes are paused. Moved, if set, is called when only recovery remains,
	// so that other switchovers can start.
	Starting, Moved func()
	// Fault is set by a drill that uses the lock and the checks for something other than a group's switchover.
	Fault Fault
}

// Fault describes the failure that a drill injects.
type Fault struct {
	// Shard is the cluster shard, or 0 for other topologies.
	Shard int
	// Crash is set if the master is killed or isolated. Outage is how long that delays the recovery.
	Crash  bool
	Outage time.Duration
}

// recoveryTimeout returns how long the group may take to become healthy.
func recoveryTimeout(op fleet.Operation) time.Duration {
	return cmp.Or(max(op.Within.Std(), 0), defaultRecoveryTimeout)
}

// Run performs a switchover and waits until the group is healthy. It unlocks before waiting. The result is empty if
// nothing was started.
func (r Runner) Run(ctx context.Context, op fleet.Operation) (result switchover.Result, err error) {
	var observer *Observer
	var began time.Time
	var outcome Outcome
	err = r.WithLock(ctx, op, func(ctx context.Context, f Finding, _ string) error {
		if r.Lease == "" && op.To != "" && len(f.Target.Servers) > 2 {
			return fmt.Errorf("%w: a switchover to %s needs a coordinator, and none picked up the request; start one, or omit --to",
				ErrRefused, op.To)
		}
		request := r.recordRequest(ctx, op, f)
		if r.Starting != nil {
			r.Starting()
		}
		observer, began = &Observer{r, op, f}, time.Now()
		var failed error
		outcome, failed = moveMaster(ctx, Options{Via: f.via, Target: f.Target, Password: f.password,
			Master: f.Master, Ask: f.Ask, To: op.To, Effects: r.Effects, Progress: r.Progress,
			record: func(out Outcome, err error) { r.recordOutcome(ctx, request, out, err) }})
		result = switchover.Result{Move: f.Change(began), HeldMS: outcome.Held.Milliseconds(),
			Warnings: append([]string{}, outcome.Warnings...)}
		observer.Finding.slow = f.slow || outcome.slow
		return failed
	})
	if observer == nil {
		return result, err
	}
	if r.Moved != nil {
		r.Moved()
	}
	if op.Drill == "" && !errors.Is(err, ErrUnchanged) { // a drill does its own waiting
		r.Progress("waiting for the group to become healthy")
		err = errors.Join(err, observer.awaitHealthy(ctx, &result, outcome.To.Node, began))
	}
	result.MasterAfter = observer.MasterNode(ctx)
	return result, err
}

// awaitHealthy waits until the group is healthy with its master on the given node. If a failover replaces that master
// meanwhile, it continues with the successor, unless the request is no longer met.
func (o Observer) awaitHealthy(ctx context.Context, result *switchover.Result, master string, began time.Time) error {
	for {
		result.Why = o.Unsettled(ctx, master)
		if result.Why == "" || time.Since(began) >= recoveryTimeout(o.Request) {
			break
		}
		if successor := o.successor(ctx, master); successor != "" {
			moved := fmt.Sprintf("the server on %s was promoted, but the one on %s has since replaced it; see: redfleet events", master, successor)
			if o.Request.To != "" || successor == o.Finding.Master.Node {
				result.Why = moved
				return errors.New(moved)
			}
			master, result.Warnings = successor, append(result.Warnings, moved)
		}
		if err := ctxtime.Sleep(ctx, healthInterval); err != nil {
			return fmt.Errorf("stopped waiting: %w", err)
		}
	}
	result.Whole = result.Why == ""
	if result.Whole && o.Finding.slow {
		o.Finding.slow = false
		if o.Unsettled(ctx, master) != "" {
			result.Degraded = "the server on " + o.Finding.Master.Node + " is still slow; check its disk"
		}
	}
	result.WholeMS = time.Since(began).Milliseconds()
	return nil
}
