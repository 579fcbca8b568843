package admin

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// StartTimeout is how long the coordinator has to accept a submission, or to start a switchover before it runs locally.
const StartTimeout = 10 * time.Second

// NewOperation returns an operation of the caller that is not submitted yet.
func (s *Session) NewOperation(kind fleet.OperationKind, groups []string) fleet.Operation {
	return operation.New(ulid.Make().String(), s.Caller.Name, time.Now(), kind, groups)
}

// Submit creates an operation that does not change the spec, and returns it with its final ID.
func (s *Session) Submit(ctx context.Context, op fleet.Operation) (fleet.Operation, error) {
	op.At = time.Now() // without the time at a prompt
	return s.SubmitWith(ctx, op, fleet.Submission{Request: &op}, func() error {
		value, err := records.Encode(op)
		if err == nil {
			_, err = s.Consul.Txn(ctx, consul.Create(fleet.KeysOf(s.Fleet).Operation(op.ID), value))
		}
		return err
	})
}

// Track announces a submitted operation and, if requested, waits for it.
func (s *Session) Track(ctx context.Context, op fleet.Operation, w Waiting) (fleet.Operation, error) {
	if err := s.UI.Show(Submitted{s.Fleet, op}); err != nil || !w.Wait {
		return op, err
	}
	return s.Await(ctx, op, w.Timeout)
}

// SubmitOnly submits an operation for a caller that does not wait. It requires a leader, because nobody would withdraw
// the operation, and masters must not move unexpectedly later.
func (s *Session) SubmitOnly(ctx context.Context, state State, op fleet.Operation) (*operation.Entry, error) {
	err := RequireLeader(state)
	if err == nil {
		op, err = s.Submit(ctx, op)
	}
	if err != nil {
		return nil, err
	}
	return new(kinds.All().Entry(op)), s.UI.Show(Submitted{s.Fleet, op})
}

// RunOperation submits op to the leader and waits for it.
func (s *Session) RunOperation(ctx context.Context, state State, op fleet.Operation, timeout time.Duration) (fleet.Operation, error) {
	err := RequireLeader(state)
	if err == nil {
		op, err = s.Submit(ctx, op)
	}
	if err != nil {
		return op, err
	}
	return s.AwaitOrWithdraw(ctx, op, timeout, func(op fleet.Operation) bool { return op.Waits != "" })
}

// RequireLeader returns an error if the fleet is known to have no leader.
func RequireLeader(state State) error {
	if IsLeaderless(state.Records) {
		return WithCode(ExitUnreachable, errors.New("no coordinator is leader, and this command requires one; "+
			"nothing was changed; start a coordinator"))
	}
	return nil
}

// IsLeaderless reports whether the fleet is known to have no leader.
func IsLeaderless(state fleet.State) bool { return state.Leader != nil && *state.Leader == "" }

// NoLeader explains a wait that cannot progress.
const NoLeader = "no coordinator is leader; start one so that pending work can continue"

// PhaseTest is a condition on the state of an operation.
type PhaseTest func(fleet.Operation) bool

// IsDone reports whether op has ended, with any outcome.
func IsDone(op fleet.Operation) bool { return op.Phase == fleet.OperationDone }

// IsOpen is the opposite of IsDone.
func IsOpen(op fleet.Operation) bool { return !IsDone(op) }

// IsStarted reports whether op is no longer pending.
func IsStarted(op fleet.Operation) bool { return op.Phase != fleet.OperationPending }

// Await reports an operation's progress until it is done. A refusal or halt is returned as the error instead.
func (s *Session) Await(ctx context.Context, op fleet.Operation, timeout time.Duration) (fleet.Operation, error) {
	return s.Follow(ctx, op, timeout, func(op fleet.Operation) bool { return !op.Refused && !op.Halted }, IsDone)
}

// ErrWithdrawn means that AwaitOrWithdraw has withdrawn the operation.
var ErrWithdrawn = errors.New("no coordinator started the operation, so it was withdrawn; nothing was changed")

// AwaitOrWithdraw waits for op. It withdraws an operation that has not started in time, so that masters do not move
// unexpectedly later.
func (s *Session) AwaitOrWithdraw(
	ctx context.Context, op fleet.Operation, timeout time.Duration, report PhaseTest,
) (fleet.Operation, error) {
	op, err := s.Follow(ctx, op, timeout, report, IsDone)
	if !IsStarted(op) && s.Withdraw(ctx, op) == nil {
		return op, WithCode(ExitUnreachable, ErrWithdrawn)
	}
	return op, err
}

// Follow waits until an operation is done, halts or satisfies enough. It reports each new state that satisfies report.
func (s *Session) Follow(
	ctx context.Context, op fleet.Operation, timeout time.Duration, report, enough PhaseTest,
) (fleet.Operation, error) {
	// The timeout of a switchover is for its start and its recovery, and not for the comparison before it.
	extends := s.UsesDefault("timeout") || op.Kind == fleet.OperationFailover || op.Kind == fleet.OperationShardFailover
	for {
		compared := false
		var err error
		op, err = s.followOnce(ctx, op, timeout, report, enough, func() { compared = true })
		if err == nil || IsDone(op) || op.Halted || ctx.Err() != nil || !compared || !extends {
			return op, err
		}
	}
}

// followOnce is Follow with a single timeout. It calls comparing when it sees that a leader compares replicas for op.
func (s *Session) followOnce(
	ctx context.Context, op fleet.Operation, timeout time.Duration, report, enough PhaseTest, comparing func(),
) (fleet.Operation, error) {
	ctx, cancel := s.withOperationTimeout(ctx, timeout, op)
	defer cancel()
	keys := fleet.KeysOf(s.Fleet)
	last := ""
	progress := progressFilter{show: s.UI.Progress}
	defer func() { progress.stop(IsOpen(op) && !op.Halted && !enough(op)) }()
	var bad error
	err := watchRequest(ctx, s.Consul, s.Fleet, op, func(state fleet.State) {
		if problem := state.Problems[keys.Operation(op.ID)]; problem != "" {
			bad = errors.New(problem)
			cancel()
			return
		}
		if next, found := state.Operations[op.ID]; found {
			op = next
		}
		line := kinds.All().DescribeProgress(op)
		if IsLeaderless(state) {
			line += "; " + NoLeader
		} else if op.Comparing() {
			comparing()
		}
		if line != last && report(op) {
			progress.update(immediateProgress(state, op, line), line)
		}
		last = line
		if op.Phase == fleet.OperationDone || op.Halted || enough(op) {
			cancel()
		}
	})
	switch {
	case bad != nil:
		return op, bad
	case op.Halted:
		return op, fmt.Errorf("operation %s has %s", op.ID, op.Waits)
	case op.Phase == fleet.OperationDone && op.Refused:
		return op, fmt.Errorf("operation %s was not carried out: %s", op.ID, op.Outcome)
	case op.Phase == fleet.OperationDone || enough(op):
		return op, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return op, WithCode(ExitUnreachable, fmt.Errorf("operation %s has not completed after %s and continues in the background; see: "+
			"redfleet operations", op.ID, timeout))
	}
	if errors.Is(err, context.Canceled) {
		err = WithCode(ExitUnreachable, fmt.Errorf("stopped waiting; operation %s continues in the background; see: redfleet operations", op.ID))
	}
	return op, err
}

// immediateProgress returns the part of a progress line that is shown without delay. That is all of it if an operator
// has to act, and for a brief operation, which reports its steps as waits.
func immediateProgress(state fleet.State, op fleet.Operation, line string) string {
	if kind, _ := kinds.All().Of(op.Kind); kind.Brief || op.Paused != "" || IsLeaderless(state) {
		return line
	}
	op.Waits = ""
	return kinds.All().DescribeProgress(op)
}

// watchRequest calls fn with records containing the request until ctx is done. With a group-scoped
// token, it polls the per-group records.
func watchRequest(ctx context.Context, client *consul.Client, name string, op fleet.Operation, fn func(fleet.State)) error {
	keys := fleet.KeysOf(name)
	if op.Ask != "" && len(op.Groups) == 1 {
		_, _, err := client.Get(ctx, keys.Operation(op.ID))
		for errors.Is(err, consul.ErrDenied) && ctx.Err() == nil {
			if s, err := records.LoadGroupState(ctx, client, name, op.Groups[0], time.Now()); err == nil {
				fn(s.State)
			} else if errors.Is(err, consul.ErrDenied) {
				return err
			}
			_ = ctxtime.Sleep(ctx, groupPollInterval)
		}
	}
	return watchKeys(ctx, client, []string{keys.Lease(), keys.Operation(op.ID)}, func(entries []consul.Entry) { fn(records.StateOf(name, entries, time.Now())) })
}

// watchKeys calls fn serially with the latest entries for keys until ctx is done. A missing key has
// an empty entry.
func watchKeys(ctx context.Context, client *consul.Client, keys []string, fn func([]consul.Entry)) error {
	var mu sync.Mutex
	var watches sync.WaitGroup
	entries := make([]consul.Entry, len(keys))
	for i, key := range keys {
		watches.Go(func() {
			_ = client.WatchKey(ctx, key, func(e consul.Entry, _ bool) {
				mu.Lock()
				defer mu.Unlock()
				e.Key = key
				entries[i] = e
				if ctx.Err() == nil {
					fn(entries)
				}
			})
		})
	}
	watches.Wait()
	return ctx.Err()
}

// ErrStarted means the coordinator has already started the request.
var ErrStarted = errors.New("the operation has already started")

// Withdraw cancels a request that has not started.
func (s *Session) Withdraw(ctx context.Context, op fleet.Operation) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	for {
		e, found, err := s.Consul.Get(ctx, fleet.KeysOf(s.Fleet).Operation(op.ID))
		if err != nil || !found {
			return err
		}
		now, err := records.Decode[fleet.Operation](e.Key, e.Value)
		switch {
		case err != nil:
			return err
		case now.Phase != fleet.OperationPending:
			return ErrStarted
		}
		now.Phase = fleet.OperationDone
		now.Refused = true
		now.Outcome = "withdrawn because no coordinator started it in time"
		b, err := records.Encode(now)
		if err != nil {
			return err
		}
		if _, err = s.Consul.Txn(ctx, consul.CAS(e.Key, b, e.Index)); !errors.Is(err, consul.ErrConflict) {
			return err
		}
	}
}

// ResultTimeout is how long past the deadline to wait for the coordinator's result.
const ResultTimeout = 5 * time.Second

// MovingSlots returns an error if an operation is already moving the cluster's slots.
func MovingSlots(now fleet.State, group string) (err error) {
	for _, op := range operation.Open(now) {
		if (op.Kind == fleet.OperationScale || op.Kind == fleet.OperationReshard && !op.Halted) && op.Groups[0] == group {
			err = fmt.Errorf("operation %s is moving the slots of %s; wait for it to complete: redfleet operations --watch", op.ID, group)
		}
	}
	return err
}
