package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// switchoverTimeout is the time allowed to inspect the group and switch over.
const switchoverTimeout = time.Minute

// newSwitchover returns the request to move a group's master off a node.
func (s *Session) newSwitchover(group, node string, timeout time.Duration) fleet.Operation {
	op := failover.New(ulid.Make().String(), s.caller.Name, time.Now(), group)
	op.Node = node
	op.Within = fleet.Duration(timeout)
	return op
}

// switchoverRunner returns the runner that checks a group and switches it over in this process. It needs the fleet key.
func (s *Session) switchoverRunner(ctx context.Context) (switchover.Runner, error) {
	key, err := s.target.FleetKey(ctx)
	return switchover.Runner{Client: s.client, Fleet: s.name, Key: key, Network: redis.Network{Dialer: s.dialer},
		Effects: effect.New(nil), Progress: s.progressf}, err
}

// errNoCoordinator means that no coordinator has started a switchover, or will. There may be no leader, or it may be too
// old, lack a permission or be unable to reach the group.
var errNoCoordinator = errors.New("no coordinator has started the switchover")

// coordinatorFunc has the coordinator perform a switchover, or returns errNoCoordinator.
type coordinatorFunc func(context.Context, fleet.Operation) (decide.Result, error)

// switchOver decides where a switchover runs. It prefers the coordinator, which completes it even if the terminal closes.
// Otherwise the switchover runs in this process, with fresh checks and under the same lock.
func switchOver(ctx context.Context, op fleet.Operation, coordinator coordinatorFunc, local switchover.Runner) (decide.Result, error) {
	result, err := coordinator(ctx, op)
	if !errors.Is(err, errNoCoordinator) {
		return result, err
	}
	if op.Drill == "" {
		if err := local.CheckCopies(ctx, op); err != nil {
			return decide.Result{}, err
		}
	}
	return local.Run(ctx, op)
}

// withoutCoordinator is the coordinatorFunc for a fleet that is known to have no leader.
func withoutCoordinator(context.Context, fleet.Operation) (decide.Result, error) {
	return decide.Result{}, errNoCoordinator
}

// requestSwitchover is the coordinatorFunc that submits the operation and follows it.
func (s *Session) requestSwitchover(ctx context.Context, op fleet.Operation) (decide.Result, error) {
	lease, _, err := s.client.Get(ctx, fleet.KeysOf(s.name).Lease())
	if err != nil {
		return decide.Result{}, err
	}
	if lease.Session == "" {
		return decide.Result{}, errNoCoordinator
	}
	submitted, err := s.submit(ctx, op)
	if err != nil {
		return decide.Result{}, err
	}
	result, err := s.followSwitchover(ctx, submitted)
	if ctx.Err() != nil && s.withdraw(ctx, submitted) == nil {
		return result, WithCode(ExitUnreachable, errWithdrawn)
	}
	return result, err
}

// followSwitchover is the coordinatorFunc for an operation that has been submitted.
func (s *Session) followSwitchover(ctx context.Context, request fleet.Operation) (decide.Result, error) {
	op, err := s.follow(ctx, request, startTimeout, fleet.Operation.Comparing, isStarted)
	if !isStarted(op) && ctx.Err() == nil {
		switch err := s.withdraw(ctx, op); {
		case err == nil && op.Paused != "":
			return decide.Result{}, fmt.Errorf("%s paused the switchover, so it was withdrawn; nothing was changed", op.Paused)
		case err == nil:
			return decide.Result{}, errNoCoordinator
		case !errors.Is(err, errStarted):
			return decide.Result{}, err
		}
	}
	following, within := ctx, request.Within.Std()+switchoverTimeout
	if request.Drill != "" && isStarted(op) { // a drill keeps its lock and clients until the master has moved
		following, within = context.WithoutCancel(ctx), switchoverTimeout
	}
	if !isDone(op) && following.Err() == nil {
		op, err = s.follow(following, op, within, isOpen, isDone)
	}
	switch {
	case !isDone(op) && request.Drill != "" && isStarted(op): // the drill's clients observe the outcome
		return decide.Result{Warnings: []string{err.Error()}}, nil
	case !isDone(op) && ctx.Err() != nil:
		return decide.Result{}, WithCode(ExitUnreachable, errors.New("stopped waiting; the switchover continues in the background; "+
			"see: redfleet operations"))
	case !isDone(op), op.Aborted, op.Gate != "":
		return decide.Result{}, err
	case request.To != "" && op.Result == nil: // only a coordinator can choose the target
		return decide.Result{}, err
	}
	result, err := switchover.DecodeResult(op)
	if result.Group == "" && err == nil {
		return result, errNoCoordinator
	}
	return result, err
}

// switchoverError returns the exit error for a switchover that was started.
func switchoverError(result decide.Result, err error) error {
	switch {
	case errors.Is(err, switchover.ErrLeft), errors.Is(err, switchover.ErrLapsed):
		return WithCode(ExitCheckFailed, err)
	case errors.Is(err, context.Canceled) && !errors.Is(err, switchover.ErrUnchanged): // only the wait was interrupted
		return WithCode(ExitUnreachable, err)
	case err != nil:
		return err
	case !result.Whole:
		return WithCode(ExitUnreachable, fmt.Errorf("group %s did not become healthy within --timeout: %s", result.Group, result.Why))
	}
	return nil
}
