package drill

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// LabelAsked is the effect of noteAsked.
const LabelAsked effect.Label = "drill: record who asked for a failover"

// noteAsked leaves an event that says who is about to have the master moved. An older
// token of an operator may not write it, and then the history says less.
func noteAsked(ctx context.Context, o Options, from string) {
	now := time.Now()
	b, err := records.Encode(fleet.PlannedFailover(now, o.Who, o.verb(), o.Group, from))
	if err == nil {
		random := o.Random
		if random == nil {
			random = rand.Reader
		}
		var id ulid.ULID
		if id, err = ulid.New(ulid.Timestamp(now), random); err == nil {
			err = o.Effects.Do(ctx, LabelAsked, func(ctx context.Context) error {
				keys := fleet.KeysOf(o.Fleet)
				ops := []consul.Op{consul.Create(keys.Event(id.String()), b)}
				if o.Lease != "" { // a coordinator writes nothing once another one leads (promise fenced-leader)
					ops = append([]consul.Op{consul.CheckSession(keys.Lease(), o.Lease)}, ops...)
				}
				_, err := o.Client.Txn(ctx, ops...)
				return err
			})
		}
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		o.Tell("the history will not say who asked for this: %v", err)
	}
}

func (o Options) verb() string {
	if o.Drill == "" {
		return "redfleet failover"
	}
	return "redfleet drill failover"
}
