package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oklog/ulid/v2"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

// beginsIn is how long the coordinator has to start a switchover before the CLI runs it locally.
const beginsIn = 10 * time.Second

// movesIn is the time allowed to inspect the group and switch over.
const movesIn = time.Minute

// moveMaster requests a switchover from the coordinator, so that it completes even if the terminal
// closes. Without a leader, it runs the switchover locally.
func moveMaster(ctx context.Context, o rehearsal.Options, progress io.Writer) (drill.Switched, error) {
	keys := fleet.KeysOf(o.Fleet)
	lease, _, err := o.Client.Get(ctx, keys.Lease())
	if err != nil {
		return drill.Switched{}, err
	}
	if lease.Session == "" {
		return rehearsal.Failover(ctx, o)
	}
	r := failoverOf(o)
	made, err := records.Encode(r)
	if err == nil {
		_, err = o.Client.Txn(ctx, consul.Create(keys.Request(r.ID), made))
	}
	if err != nil {
		return drill.Switched{}, err
	}
	d, err := followFailover(ctx, o, r, progress)
	if ctx.Err() != nil {
		_ = withdraw(ctx, o, r) // cancel the request unless it has started
	}
	return d, err
}

// failoverOf returns the switchover request for o.
func failoverOf(o rehearsal.Options) fleet.Request {
	r := operation.New(ulid.Make().String(), o.Who, time.Now(), fleet.RequestFailover, []string{o.Group})
	r.Node, r.To, r.Force, r.Within, r.Drill = o.From, o.To, o.Force, fleet.Duration(o.Timeout), o.Drill
	return r
}

// followFailover waits for a requested switchover. If the coordinator does not start it (it may be
// too old, lack a permission or be unable to reach the group), the switchover runs locally, with
// fresh checks and under the same lock.
func followFailover(ctx context.Context, o rehearsal.Options, r fleet.Request, progress io.Writer) (drill.Switched, error) {
	begun := func(r fleet.Request) bool { return r.Phase != fleet.RequestMade }
	done := func(r fleet.Request) bool { return r.Phase == fleet.RequestDone }
	r, err := followRequest(ctx, o.Client, o.Fleet, r, beginsIn, func(fleet.Request, string) {}, begun)
	if !begun(r) && ctx.Err() == nil {
		if err := withdraw(ctx, o, r); err == nil {
			return rehearsal.Failover(ctx, o)
		} else if !errors.Is(err, errBegun) {
			return drill.Switched{}, err
		}
	}
	following, within := ctx, o.Timeout+movesIn
	if o.Drill != "" && begun(r) { // a drill keeps its lock and clients until the master has moved
		following, within = context.WithoutCancel(ctx), movesIn
	}
	if !done(r) && following.Err() == nil {
		r, err = followRequest(following, o.Client, o.Fleet, r, within, func(r fleet.Request, words string) {
			if !done(r) { // the caller prints the outcome
				fmt.Fprintln(progress, words)
			}
		}, done)
	}
	switch {
	case !done(r) && o.Drill != "" && begun(r): // the drill's clients observe the outcome
		return drill.Switched{Warnings: []string{err.Error()}}, nil
	case !done(r) && ctx.Err() != nil:
		return drill.Switched{}, &exitError{exitUnreachable, errors.New("stopped waiting; the switchover continues in the background; " +
			"see: redfleet operations")}
	case !done(r), o.To != "" && r.Result == nil: // only a coordinator can choose the target
		return drill.Switched{}, err
	}
	d, err := outcomeOf(r)
	if d.Group == "" && err == nil {
		return rehearsal.Failover(ctx, o)
	}
	return d, err
}

// outcomeOf returns the result of a completed switchover request, or zero values if the coordinator
// never started it.
func outcomeOf(r fleet.Request) (drill.Switched, error) {
	var told failover.Result
	if r.Result != nil {
		if err := json.Unmarshal(r.Result, &told); err != nil {
			return drill.Switched{}, fmt.Errorf("cannot decode the result of operation %s: %w", r.ID, err)
		}
	}
	switch {
	case told.Switched.Group == "":
		return drill.Switched{}, nil
	case told.Lossy:
		return told.Switched, &toldError{told.Error, switchover.ErrLeft}
	case told.Unchanged:
		return told.Switched, &toldError{told.Error, switchover.ErrUnchanged}
	case told.Error != "":
		return told.Switched, errors.New(told.Error)
	}
	return told.Switched, nil
}

// toldError pairs the coordinator's error text with an error from package switchover.
type toldError struct {
	text string
	is   error
}

func (e *toldError) Error() string { return e.text }
func (e *toldError) Unwrap() error { return e.is }

// errBegun means the coordinator has already started the request.
var errBegun = errors.New("the operation has already started")

// withdraw cancels a request that has not started.
func withdraw(ctx context.Context, o rehearsal.Options, r fleet.Request) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	for {
		e, found, err := o.Client.Get(ctx, fleet.KeysOf(o.Fleet).Request(r.ID))
		if err != nil || !found {
			return err
		}
		now, err := records.Decode[fleet.Request](e.Key, e.Value)
		switch {
		case err != nil:
			return err
		case now.Phase != fleet.RequestMade:
			return errBegun
		}
		now.Phase, now.Refused, now.Outcome = fleet.RequestDone, true, "withdrawn because no coordinator started it in time"
		b, err := records.Encode(now)
		if err != nil {
			return err
		}
		if _, err = o.Client.Txn(ctx, consul.CAS(e.Key, b, e.Index)); !errors.Is(err, consul.ErrConflict) {
			return err
		}
	}
}
