package sim

import (
	"context"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// requestFunc computes an operation, and optionally a new spec, from the current records. id is the ID for
// a new operation.
type requestFunc func(now fleet.State, id string) (fleet.Operation, *fleet.SpecRecord, error)

// command is like [requestFunc] but may request several operations, as apply does.
type command func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error)

func (f requestFunc) command() command {
	return func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		op, spec, err := f(now, create("", nil).ID)
		return []fleet.Operation{op}, spec, err
	}
}

// retryCommand retries f for up to e.For and reports whether it was accepted.
func (w *World) retryCommand(e Event, f requestFunc) bool {
	return w.retryUntilAccepted(e, f.command())
}

func (w *World) retryUntilAccepted(e Event, c command) bool {
	for until := w.now() + e.For; w.now() <= until && w.checker.ctx.Err() == nil; pause(w.checker.ctx, time.Second) {
		if _, err := w.runCommand(c); err != nil {
			w.trace(operatorName, "%s: %v", e, err)
			continue
		}
		w.cover.fault(e.Kind)
		w.trace("fault", "%s", e)
		return true
	}
	return false
}

func (w *World) runRequest(f requestFunc) error {
	_, err := w.runCommand(f.command())
	return err
}

// runCommand runs c and writes its result in one check-and-set transaction.
func (w *World) runCommand(c command) ([]fleet.Operation, error) {
	ctx, cancel := context.WithTimeout(w.checker.ctx, 10*time.Second)
	defer cancel()
	p, client, err := w.command(ctx)
	if err != nil {
		return nil, err
	}
	defer p.kill()
	defer client.Close()
	entries, err := client.List(ctx, keys.Prefix())
	if err != nil {
		return nil, err
	}
	now := records.StateOf(fleetName, entries, time.Now())
	if services, err := records.Services(ctx, client, now.Spec); err == nil {
		now.Silent = records.Silent(fleetName, services)
	}
	ids := ulid.Monotonic(&p.stream, 0)
	requests, spec, err := c(now, func(kind fleet.OperationKind, groups []string) fleet.Operation {
		return operation.New(ulid.MustNew(ulid.Timestamp(time.Now()), ids).String(), operatorName, time.Now(), kind, groups)
	})
	if err != nil {
		return nil, err
	}
	var ops []consul.Op
	add := func(key string, record any) error {
		b, err := records.Encode(record)
		op := consul.Create(key, b)
		for _, e := range entries {
			if e.Key == key {
				op = consul.CAS(key, b, e.Index)
			}
		}
		ops = append(ops, op)
		return err
	}
	for _, request := range requests {
		err = errors.Join(err, add(keys.Operation(request.ID), request))
	}
	if spec != nil {
		err = errors.Join(err, add(keys.Spec(), *spec))
	}
	if err != nil {
		return nil, err
	}
	_, err = client.Txn(ctx, ops...)
	return requests, err
}
