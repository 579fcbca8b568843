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

// startTimeout is how long the coordinator has to accept a submission, or to start a switchover before it runs locally.
const startTimeout = 10 * time.Second

func (s *Session) newOperation(kind fleet.OperationKind, groups []string) fleet.Operation {
	return operation.New(ulid.Make().String(), s.caller.Name, time.Now(), kind, groups)
}

// submit creates an operation that does not change the spec, and returns it with its final ID.
func (s *Session) submit(ctx context.Context, op fleet.Operation) (fleet.Operation, error) {
	return s.SubmitWith(ctx, op, fleet.Submission{Request: &op}, func() error {
		value, err := records.Encode(op)
		if err == nil {
			_, err = s.client.Txn(ctx, consul.Create(fleet.KeysOf(s.name).Operation(op.ID), value))
		}
		return err
	})
}

// track announces a submitted operation and, if requested, waits for it.
func (s *Session) track(ctx context.Context, op fleet.Operation, w Waiting) (fleet.Operation, error) {
	if err := s.ui.Show(Submitted{s.name, op}); err != nil || !w.Wait {
		return op, err
	}
	return s.await(ctx, op, w.Timeout)
}

// submitOnly submits an operation for a caller that does not wait. It requires a leader, because nobody would withdraw
// the operation, and masters must not move unexpectedly later.
func (s *Session) submitOnly(ctx context.Context, state State, op fleet.Operation) (*operation.Entry, error) {
	err := requireLeader(state)
	if err == nil {
		op, err = s.submit(ctx, op)
	}
	if err != nil {
		return nil, err
	}
	return new(kinds.All().Entry(op)), s.ui.Show(Submitted{s.name, op})
}

// runOperation submits op to the leader and waits for it.
func (s *Session) runOperation(ctx context.Context, state State, op fleet.Operation, timeout time.Duration) (fleet.Operation, error) {
	err := requireLeader(state)
	if err == nil {
		op, err = s.submit(ctx, op)
	}
	if err != nil {
		return op, err
	}
	return s.awaitOrWithdraw(ctx, op, timeout, func(op fleet.Operation) bool { return op.Waits != "" })
}

func requireLeader(state State) error {
	if leaderless(state.Records) {
		return WithCode(ExitUnreachable, errors.New("no coordinator is leader, and this command requires one; "+
			"nothing was changed; start a coordinator"))
	}
	return nil
}

// leaderless reports whether the fleet is known to have no leader.
func leaderless(state fleet.State) bool { return state.Leader != nil && *state.Leader == "" }

// NoLeader explains a wait that cannot progress.
const NoLeader = "no coordinator is leader; start one so that pending work can continue"

// phaseTest is a condition on the state of an operation.
type phaseTest func(fleet.Operation) bool

func isDone(op fleet.Operation) bool    { return op.Phase == fleet.OperationDone }
func isOpen(op fleet.Operation) bool    { return !isDone(op) }
func isStarted(op fleet.Operation) bool { return op.Phase != fleet.OperationPending }

// await reports an operation's progress until it is done. A refusal or halt is returned as the error instead.
func (s *Session) await(ctx context.Context, op fleet.Operation, timeout time.Duration) (fleet.Operation, error) {
	return s.follow(ctx, op, timeout, func(op fleet.Operation) bool { return !op.Refused && !op.Halted }, isDone)
}

var errWithdrawn = errors.New("no coordinator started the operation, so it was withdrawn; nothing was changed")

// awaitOrWithdraw waits for op. It withdraws an operation that has not started in time, so that masters do not move
// unexpectedly later.
func (s *Session) awaitOrWithdraw(ctx context.Context, op fleet.Operation, timeout time.Duration, report phaseTest) (fleet.Operation, error) {
	op, err := s.follow(ctx, op, timeout, report, isDone)
	if !isStarted(op) && s.withdraw(ctx, op) == nil {
		return op, WithCode(ExitUnreachable, errWithdrawn)
	}
	return op, err
}

// follow waits until an operation is done, halts or satisfies enough. It reports each new state that satisfies report.
func (s *Session) follow(ctx context.Context, op fleet.Operation, timeout time.Duration, report, enough phaseTest) (fleet.Operation, error) {
	// The timeout of a switchover is for its start and its recovery, and not for the comparison before it.
	extends := s.usesDefault("timeout") || op.Kind == fleet.OperationFailover || op.Kind == fleet.OperationShardFailover
	for {
		compared := false
		var err error
		op, err = s.followOnce(ctx, op, timeout, report, enough, func() { compared = true })
		if err == nil || isDone(op) || op.Halted || ctx.Err() != nil || !compared || !extends {
			return op, err
		}
	}
}

// followOnce is follow with a single timeout. It calls comparing when it sees that a leader compares replicas for op.
func (s *Session) followOnce(
	ctx context.Context, op fleet.Operation, timeout time.Duration, report, enough phaseTest, comparing func(),
) (fleet.Operation, error) {
	ctx, cancel := s.withOperationTimeout(ctx, timeout, op)
	defer cancel()
	keys := fleet.KeysOf(s.name)
	last := ""
	progress := progressFilter{show: s.ui.Progress}
	defer func() { progress.stop(isOpen(op) && !op.Halted && !enough(op)) }()
	var bad error
	err := watchRequest(ctx, s.client, s.name, op, func(state fleet.State) {
		if problem := state.Problems[keys.Operation(op.ID)]; problem != "" {
			bad = errors.New(problem)
			cancel()
			return
		}
		if next, found := state.Operations[op.ID]; found {
			op = next
		}
		line := kinds.All().DescribeProgress(op)
		if leaderless(state) {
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
	if kind, _ := kinds.All().Of(op.Kind); kind.Brief || op.Paused != "" || leaderless(state) {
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

// errStarted means the coordinator has already started the request.
var errStarted = errors.New("the operation has already started")

// withdraw cancels a request that has not started.
func (s *Session) withdraw(ctx context.Context, op fleet.Operation) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	for {
		e, found, err := s.client.Get(ctx, fleet.KeysOf(s.name).Operation(op.ID))
		if err != nil || !found {
			return err
		}
		now, err := records.Decode[fleet.Operation](e.Key, e.Value)
		switch {
		case err != nil:
			return err
		case now.Phase != fleet.OperationPending:
			return errStarted
		}
		now.Phase = fleet.OperationDone
		now.Refused = true
		now.Outcome = "withdrawn because no coordinator started it in time"
		b, err := records.Encode(now)
		if err != nil {
			return err
		}
		if _, err = s.client.Txn(ctx, consul.CAS(e.Key, b, e.Index)); !errors.Is(err, consul.ErrConflict) {
			return err
		}
	}
}
