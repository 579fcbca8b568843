package main

import (
	"context"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// beginCopy records a restore or import as an operation, and renews the record until end is called
// with the result. Failing to write the record is only a warning, because the copy may be repairing
// an outage.
func (c *connection) beginCopy(ctx context.Context, kind fleet.RequestKind, group string) (end func(error), _ error) {
	now, err := c.loadGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	r, err := datacopy.New(now.world, operation.New(ulid.Make().String(), who(ctx), time.Now(), kind, nil), group)
	if err != nil {
		return nil, err
	}
	name, client, err := c.open()
	if err != nil {
		return nil, err
	}
	write := func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), datacopy.RenewEvery/2)
		defer cancel()
		value, err := records.Encode(r)
		if err == nil {
			_, err = client.Txn(ctx, consul.Set(fleet.KeysOf(name).Request(r.ID), value))
		}
		return err
	}
	if err := write(); err != nil {
		c.tell("warning: other operations will not wait for this " + string(kind) + ": " + err.Error())
	}
	ended := make(chan struct{})
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(datacopy.RenewEvery):
				r.Renewals++
				_ = write() // the next renewal may succeed
			}
		}
	})
	return func(failure error) {
		defer client.Close()
		close(ended)
		renewing.Wait()
		r.Phase, r.Since, r.Outcome = fleet.RequestDone, time.Now(), "done"
		if failure != nil {
			r.Refused, r.Outcome = true, "the command failed or was interrupted; see its output"
		}
		_ = write() // on failure, the record expires
	}, nil
}
