package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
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
func newSwitchover(s *admin.Session, group, node string, timeout time.Duration) fleet.Operation {
	op := failover.New(ulid.Make().String(), s.Caller.Name, time.Now(), group)
	op.Node = node
	op.Within = fleet.Duration(timeout)
	return op
}

// switchoverRunner returns the runner that checks a group and switches it over in this process. It needs the fleet key.
func switchoverRunner(ctx context.Context, s *admin.Session) (switchover.Runner, error) {
	key, err := s.Target.FleetKey(ctx)
	return switchover.Runner{Client: s.Consul, Fleet: s.Fleet, Key: key, Network: redis.Network{Dialer: s.Dialer},
		Effects: effect.New(nil), Progress: s.Progressf}, err
}

// errNoCoordinator means that no coordinator has started a switchover, or will. There may be no leader, or it may be too
// old, lack a permission or be unable to reach the group.
var errNoCoordinator = errors.New("no coordinator has started the switchover")

// coordinatorFunc has the coordinator perform a switchover, or returns errNoCoordinator.
type coordinatorFunc func(context.Context, *admin.Session, fleet.Operation) (decide.Result, error)

// switchOver decides where a switchover runs. It prefers the coordinator, which completes it even if the terminal closes.
// Otherwise the switchover runs in this process, with fresh checks and under the same lock.
func switchOver(
	ctx context.Context, s *admin.Session, op fleet.Operation, coordinator coordinatorFunc, local switchover.Runner,
) (decide.Result, error) {
	result, err := coordinator(ctx, s, op)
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
func withoutCoordinator(context.Context, *admin.Session, fleet.Operation) (decide.Result, error) {
	return decide.Result{}, errNoCoordinator
}

// requestSwitchover is the coordinatorFunc that submits the operation and follows it.
func requestSwitchover(ctx context.Context, s *admin.Session, op fleet.Operation) (decide.Result, error) {
	lease, _, err := s.Consul.Get(ctx, fleet.KeysOf(s.Fleet).Lease())
	if err != nil {
		return decide.Result{}, err
	}
	if lease.Session == "" {
		return decide.Result{}, errNoCoordinator
	}
	submitted, err := s.Submit(ctx, op)
	if err != nil {
		return decide.Result{}, err
	}
	result, err := followSwitchover(ctx, s, submitted)
	if ctx.Err() != nil && s.Withdraw(ctx, submitted) == nil {
		return result, admin.WithCode(admin.ExitUnreachable, admin.ErrWithdrawn)
	}
	return result, err
}

// followSwitchover is the coordinatorFunc for an operation that has been submitted.
func followSwitchover(ctx context.Context, s *admin.Session, request fleet.Operation) (decide.Result, error) {
	op, err := s.Follow(ctx, request, admin.StartTimeout, fleet.Operation.Comparing, admin.IsStarted)
	if !admin.IsStarted(op) && ctx.Err() == nil {
		switch err := s.Withdraw(ctx, op); {
		case err == nil && op.Paused != "":
			return decide.Result{}, fmt.Errorf("%s paused the switchover, so it was withdrawn; nothing was changed", op.Paused)
		case err == nil:
			return decide.Result{}, errNoCoordinator
		case !errors.Is(err, admin.ErrStarted):
			return decide.Result{}, err
		}
	}
	following, within := ctx, request.Within.Std()+switchoverTimeout
	if request.Drill != "" && admin.IsStarted(op) { // a drill keeps its lock and clients until the master has moved
		following, within = context.WithoutCancel(ctx), switchoverTimeout
	}
	if !admin.IsDone(op) && following.Err() == nil {
		op, err = s.Follow(following, op, within, admin.IsOpen, admin.IsDone)
	}
	switch {
	case !admin.IsDone(op) && request.Drill != "" && admin.IsStarted(op): // the drill's clients observe the outcome
		return decide.Result{Warnings: []string{err.Error()}}, nil
	case !admin.IsDone(op) && ctx.Err() != nil:
		return decide.Result{}, admin.WithCode(admin.ExitUnreachable,
			errors.New("stopped waiting; the switchover continues in the background; "+
				"see: redfleet operations"))
	case !admin.IsDone(op), op.Aborted, op.Gate != "":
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
		return admin.WithCode(admin.ExitCheckFailed, err)
	case errors.Is(err, context.Canceled) && !errors.Is(err, switchover.ErrUnchanged): // only the wait was interrupted
		return admin.WithCode(admin.ExitUnreachable, err)
	case err != nil:
		return err
	case !result.Whole:
		return admin.WithCode(admin.ExitUnreachable,
			fmt.Errorf("group %s did not become healthy within --timeout: %s", result.Group, result.Why))
	}
	return nil
}
