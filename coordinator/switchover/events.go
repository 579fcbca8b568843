package switchover

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// recordRequest records who requested a switchover, and returns that event. Failure is only a warning, since older
// operator tokens cannot write events.
func (r Runner) recordRequest(ctx context.Context, op fleet.Operation, f Finding) fleet.Event {
	event := fleet.PlannedFailover(time.Now(), f.requester, f.reason, op.Groups[0], f.Master.Node)
	if err := r.recordEvent(ctx, event); err != nil && !errors.Is(err, context.Canceled) {
		r.Progress("cannot record the requester in the event history: %v", err)
	}
	return event
}

// recordTimeout bounds the wait for Consul after a failover.
const recordTimeout = 2 * time.Second

// recordOutcome records which promotion a request caused and how long writes were paused, or that it caused none. It
// records nothing if that is unknown. Errors are ignored; the failover's event then has an unconfirmed cause.
func (r Runner) recordOutcome(ctx context.Context, request fleet.Event, out Outcome, failed error) {
	e := fleet.Event{At: time.Now(), Who: request.Who, Group: request.Group, Node: request.Node}
	if failed != nil && !errors.Is(failed, ErrAstray) {
		e.Why = failed.Error()
	}
	switch {
	case out.ReplID != "":
		held := fleet.Duration(out.Held.Round(time.Millisecond))
		e.At, e.Kind, e.What = out.HeldAt, fleet.EventTrace, "writes on "+e.Node+" were paused for "+held.String()
		e.Marks = []fleet.TraceEvent{
			{At: request.At, Word: fleet.MarkPlanned, Of: e.Node, To: out.To.Node, Text: request.Why, ReplID: out.ReplID},
			{At: e.At, Word: fleet.MarkHeld, Of: e.Node, To: out.To.Node, For: held, Text: e.Why, ReplID: out.ReplID},
		}
	case errors.Is(failed, ErrUnchanged):
		e.What, e.Marks = "the switchover was abandoned", []fleet.TraceEvent{{At: e.At, Word: fleet.MarkAbandoned, Of: e.Node}}
	default:
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	_ = r.recordEvent(ctx, e)
}

func (r Runner) recordEvent(ctx context.Context, e fleet.Event) error {
	b, err := records.Encode(e)
	if err == nil {
		random := r.Random
		if random == nil {
			random = rand.Reader
		}
		var id ulid.ULID
		if id, err = ulid.New(ulid.Timestamp(time.Now()), random); err == nil {
			err = r.Effects.Do(ctx, LabelEvent, func(ctx context.Context) error {
				keys := fleet.KeysOf(r.Fleet)
				ops := []consul.Op{consul.Create(keys.Event(id.String()), b)}
				if r.Lease != "" { // a deposed leader must not write (promise fenced-leader)
					ops = append([]consul.Op{consul.CheckSession(keys.Lease(), r.Lease)}, ops...)
				}
				_, err := r.Client.Txn(ctx, ops...)
				return err
			})
		}
	}
	return err
}
