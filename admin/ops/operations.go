// Package ops implements the commands that operate groups and nodes: switchovers, restarts, drains, drills, and changes
// to clusters and sites. It also lists, pauses, resumes and aborts operations.
package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// OperationsRequest is the request of [Operations].
type OperationsRequest struct {
	Watch bool `flag:"watch,w" help:"watch for changes (with -o json, one document per line)"`
	All   bool `flag:"all,a" help:"include finished operations that are still retained"`
}

// Operations lists the operations. With Watch, it shows an [Update] for each change and returns no result.
func Operations(ctx context.Context, c *admin.Client, r OperationsRequest, ui admin.UI) (_ *operation.List, err error) {
	s := c.Begin("operations", ui)
	defer s.End(&err)
	s.AnyGroup = true
	state, err := s.Load(ctx)
	if err != nil {
		return nil, err
	}
	list := func(state admin.State) *operation.List {
		return new(kinds.All().List(state.Name, state.Records, r.All))
	}
	if r.Watch {
		return nil, admin.ShowUpdates(ctx, s, state, list)
	}
	return list(state), nil
}

// OperationRequest selects an operation. ID is optional if only one is in progress.
type OperationRequest struct {
	ID string `arg:"id,optional"`
}

// ResumeRequest is the request of [Resume].
type ResumeRequest struct {
	OperationRequest
	admin.GateOptions
}

// Pause stops an operation from starting further steps.
func Pause(ctx context.Context, c *admin.Client, r OperationRequest, ui admin.UI) (_ *operation.Entry, err error) {
	s := c.Begin("operations pause", ui)
	defer s.End(&err)
	s.AnyGroup = true
	return entryOf(ChangeOperation(ctx, s, r.ID, "paused", &fleet.Hold{},
		func(_ fleet.State, op fleet.Operation) (fleet.Operation, *fleet.SpecRecord, error) {
			op, err := kinds.All().Pause(op, s.Caller.Name)
			return op, nil, err
		}))
}

// Resume continues a paused or halted operation.
func Resume(ctx context.Context, c *admin.Client, r ResumeRequest, ui admin.UI) (_ *operation.Entry, err error) {
	s := c.Begin("operations resume", ui)
	defer s.End(&err)
	s.AnyGroup = true
	ask := &fleet.Hold{Resume: true, SkipGates: r.SkipGates}
	return entryOf(ChangeOperation(ctx, s, r.ID, "resumed", ask,
		func(_ fleet.State, op fleet.Operation) (fleet.Operation, *fleet.SpecRecord, error) {
			op, err := rollout.Resume(op, r.SkipGates)
			return op, nil, err
		}))
}

// Abort ends a restart before its next server. It cancels any other operation that has not changed anything, and restores
// the previous spec. For an interrupted restore or import, it dismisses the warning in the status.
func Abort(ctx context.Context, c *admin.Client, r OperationRequest, ui admin.UI) (_ *operation.Entry, err error) {
	s := c.Begin("operations abort", ui)
	defer s.End(&err)
	s.AnyGroup = true
	op, err := abortOperation(ctx, s, r.ID)
	if err == nil && op.IsRestart() {
		op, err = confirmAbort(ctx, s, op)
	}
	return entryOf(op, err)
}

func abortOperation(ctx context.Context, s *admin.Session, id string) (fleet.Operation, error) {
	return ChangeOperation(ctx, s, id, "aborted", &fleet.Hold{Abort: true},
		func(state fleet.State, op fleet.Operation) (fleet.Operation, *fleet.SpecRecord, error) {
			if op.IsRestart() {
				op, err := rollout.Abort(state, op, s.Caller.Name)
				return op, nil, err
			}
			if err := s.RequireAdmin(); err != nil {
				return op, nil, err
			}
			if op.Into != "" && string(op.Result) == fleetstatus.PartialData {
				op.Result = []byte(fleetstatus.DismissedPartialData)
				return op, nil, nil
			}
			op, spec, err := kinds.All().Abort(state, op, s.Caller.Name)
			return op, &spec, err
		})
}

// abortPollInterval is the poll interval for the leader's response to an abort.
const abortPollInterval = 500 * time.Millisecond

// confirmAbort briefly waits for an aborted restart to end, and returns its state. A leader of an older release only pauses it.
func confirmAbort(ctx context.Context, s *admin.Session, op fleet.Operation) (fleet.Operation, error) {
	ctx, cancel := context.WithTimeout(ctx, admin.ResultTimeout)
	defer cancel()
	for {
		if state, err := s.LoadOnce(ctx); err == nil && state.Records.Operations[op.ID].ID != "" {
			op = state.Records.Operations[op.ID]
		}
		if admin.IsDone(op) || ctxtime.Sleep(ctx, abortPollInterval) != nil {
			break
		}
	}
	if operation.StateOf(op) == operation.Paused {
		return op, fmt.Errorf("%s is only paused, because the leader runs an older release; "+
			"upgrade the coordinators, and then abort it again", op.ID)
	}
	return op, nil
}

func entryOf(op fleet.Operation, err error) (*operation.Entry, error) {
	if err != nil {
		return nil, err
	}
	return new(kinds.All().Entry(op)), nil
}

// operationChange returns a modified operation and, if that changes too, the spec record.
type operationChange func(fleet.State, fleet.Operation) (fleet.Operation, *fleet.SpecRecord, error)

// ChangeOperation applies change to an operation and records the event, retrying on conflicts. ask is the equivalent
// submission to the coordinator, or nil if only an admin can make the change.
func ChangeOperation(
	ctx context.Context, s *admin.Session, id, event string, ask *fleet.Hold, change operationChange,
) (fleet.Operation, error) {
	if err := s.Connect(); err != nil {
		return fleet.Operation{}, err
	}
	for try := 1; ; try++ {
		op, err := tryChange(ctx, s, id, event, ask, change)
		if !errors.Is(err, consul.ErrConflict) || try == admin.ConflictRetries {
			return op, err
		}
	}
}

func tryChange(ctx context.Context, s *admin.Session, id, event string, ask *fleet.Hold, change operationChange) (fleet.Operation, error) {
	e, keys := &admin.Editor{Session: s, Action: s.Command}, fleet.KeysOf(s.Fleet)
	var entries []consul.Entry
	err := s.WithRetry(ctx, func(ctx context.Context) (err error) {
		e.Records, err = s.ReadRecords(ctx, func() (_ fleet.State, err error) {
			entries, err = s.Consul.List(ctx, keys.Prefix(), keys.Open()...)
			return records.StateOf(s.Fleet, entries, time.Now()), err
		})
		return err
	})
	if err != nil {
		return fleet.Operation{}, err
	}
	op, err := selectOperation(e.Records, id)
	if h := s.DelegatingHolder(); err != nil && id != "" && h != nil && s.IsGroupScoped() {
		return op, fmt.Errorf("%s is not an operation of %s; for other operations, %w",
			id, strings.Join(s.Scope(), " or "), s.NeedsFleetRole(*h))
	} else if err != nil {
		return op, err
	}
	next, spec, err := change(e.Records, op)
	if err != nil {
		return op, err
	}
	if ask != nil {
		ask.ID = op.ID
	}
	return s.SubmitWith(ctx, next, fleet.Submission{Hold: ask}, func() error {
		return writeChange(ctx, e, entries, next, spec, kinds.All().Held(next, event, s.Caller.Name, e.Records.Now))
	})
}

// writeChange writes next and its event, with check-and-set against entries.
func writeChange(
	ctx context.Context, e *admin.Editor, entries []consul.Entry, next fleet.Operation, spec *fleet.SpecRecord, event fleet.Event,
) error {
	var ops []consul.Op
	add := func(key string, record any) error {
		b, err := records.Encode(record)
		ops = append(ops, consul.CAS(key, b, consul.IndexOf(entries, key)))
		return err
	}
	keys := fleet.KeysOf(e.Session.Fleet)
	err := errors.Join(add(keys.Operation(next.ID), next), add(keys.Event(ulid.Make().String()), event))
	if err != nil {
		return err
	}
	if spec == nil || e.Records.Spec == nil {
		_, err = e.Session.Consul.Txn(ctx, ops...)
		return err
	}
	if e.Stored, err = records.SpecOf(e.Session.Fleet, entries); err != nil {
		return err
	}
	return e.Put(ctx, *spec, ops...)
}

// selectOperation returns the operation with id, or the only open operation if id is empty.
func selectOperation(state fleet.State, id string) (fleet.Operation, error) {
	open := operation.Open(state)
	if id != "" {
		for _, op := range state.Operations {
			if strings.EqualFold(op.ID, id) {
				return op, nil
			}
		}
		return fleet.Operation{}, admin.Usagef("there is no operation %s; redfleet operations lists them", id)
	}
	switch len(open) {
	case 0:
		return fleet.Operation{}, errors.New("no operation is in progress")
	case 1:
		return open[0], nil
	}
	var lines []string
	for _, op := range open {
		lines = append(lines, op.ID+"  "+kinds.All().DescribeProgress(op))
	}
	return fleet.Operation{}, admin.Usagef("%d operations are in progress; specify an ID:\n  %s", len(open), strings.Join(lines, "\n  "))
}
