package planned

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// recordRequest records who requested a switchover. Failure is only a warning, since older operator
// tokens cannot write events.
func recordRequest(ctx context.Context, o Options, from string) {
	if err := recordEvent(ctx, o, fleet.PlannedFailover(time.Now(), o.Who, o.commandName(), o.Group, from)); err != nil && !errors.Is(err, context.Canceled) {
		o.Tell("cannot record the requester in the event history: %v", err)
	}
}

// recordTimeout bounds the wait for Consul after a failover.
const recordTimeout = 2 * time.Second

// recordPause records for `redfleet replay` how long writes were paused. Errors are ignored; the
// replay notes the missing event.
func recordPause(ctx context.Context, o Options, out switchover.Outcome, failed error) {
	if out.To.Node == "" {
		return
	}
	m := fleet.TraceEvent{At: out.HeldAt, Word: fleet.MarkHeld, Of: out.From.Node, To: out.To.Node, For: fleet.Duration(out.Held.Round(time.Millisecond))}
	if failed != nil && !errors.Is(failed, switchover.ErrAstray) {
		m.Text = failed.Error()
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	_ = recordEvent(ctx, o, fleet.Event{At: m.At, Who: o.Who, Group: o.Group, Node: m.Of, Kind: fleet.EventTrace,
		What: "writes on " + m.Of + " were paused for " + m.For.String(), Why: m.Text, Marks: []fleet.TraceEvent{m}})
}

func recordEvent(ctx context.Context, o Options, e fleet.Event) error {
	b, err := records.Encode(e)
	if err == nil {
		random := o.Random
		if random == nil {
			random = rand.Reader
		}
		var id ulid.ULID
		if id, err = ulid.New(ulid.Timestamp(time.Now()), random); err == nil {
			err = o.Effects.Do(ctx, LabelEvent, func(ctx context.Context) error {
				keys := fleet.KeysOf(o.Fleet)
				ops := []consul.Op{consul.Create(keys.Event(id.String()), b)}
				if o.Lease != "" { // a deposed leader must not write (promise fenced-leader)
					ops = append([]consul.Op{consul.CheckSession(keys.Lease(), o.Lease)}, ops...)
				}
				_, err := o.Client.Txn(ctx, ops...)
				return err
			})
		}
	}
	return err
}

func (o Options) commandName() string {
	if o.Drill == "" {
		return "redfleet failover"
	}
	return "redfleet drill failover"
}
