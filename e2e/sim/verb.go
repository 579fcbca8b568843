package sim

import (
	"context"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// verb decides, upon the records as they are, on a request, and on the spec where that goes with it. id is
// for a new request.
type verb func(now fleet.World, id string) (fleet.Request, *fleet.SpecRecord, error)

// insist has an operator run a verb until it is not refused, for as long as the event says, and tells
// whether it came to that.
func (w *World) insist(e Event, v verb) bool {
	for until := w.now() + e.For; w.now() <= until && w.judge.ctx.Err() == nil; pause(w.judge.ctx, time.Second) {
		if err := w.runVerb(v); err != nil {
			w.trace(operatorName, "%s: %v", e, err)
			continue
		}
		w.cover.fault(e.Kind)
		w.trace("fault", "%s", e)
		return true
	}
	return false
}

// runVerb writes what a verb decides in one transaction, over the records that it was decided upon.
func (w *World) runVerb(v verb) error {
	ctx, cancel := context.WithTimeout(w.judge.ctx, 10*time.Second)
	defer cancel()
	p, client, err := w.command(ctx)
	if err != nil {
		return err
	}
	defer p.kill()
	defer client.Close()
	entries, err := client.List(ctx, keys.Prefix())
	if err != nil {
		return err
	}
	r, spec, err := v(records.WorldOf(fleetName, entries, time.Now()), ulid.MustNew(ulid.Timestamp(time.Now()), &p.stream).String())
	if err != nil {
		return err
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
	if err = add(keys.Request(r.ID), r); spec != nil {
		err = errors.Join(err, add(keys.Spec(), *spec))
	}
	if err != nil {
		return err
	}
	_, err = client.Txn(ctx, ops...)
	return err
}
