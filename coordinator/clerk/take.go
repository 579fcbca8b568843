package clerk

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

const (
	// largestAsk is far more than the command writes.
	largestAsk = 4 << 10
	// longestWithin is the most that `redfleet failover --timeout` takes.
	longestWithin = fleet.Duration(time.Hour)
)

// moves: a failover of the group was asked for, and is not done.
func moves(w fleet.World, group string) bool {
	return slices.ContainsFunc(operation.Open(w), func(r fleet.Request) bool {
		return r.Kind == fleet.RequestFailover && slices.Contains(r.Groups, group)
	})
}

// take makes a request of what was asked for, and removes the ask, in one step. What is no ask, or one
// of another term, is only removed.
func (c *Clerk) take(ctx context.Context, group, key string, now time.Time) error {
	e, found, err := c.Client.Get(ctx, key)
	if err != nil || !found {
		return err
	}
	// Unlike a removal the check fails for a key that is gone: who asked may have taken it back just now.
	ops := []consul.Op{consul.CheckIndex(key, e.Index), consul.Delete(key)}
	if r, ok := requestOf(e, group, c.Held.Session(), now); ok {
		_, exists, err := c.Client.Get(ctx, c.Keys.Request(r.ID))
		if err != nil {
			return err
		}
		made, err := records.Encode(r)
		if err != nil {
			return err
		}
		if !exists {
			ops = append(ops, consul.Create(c.Keys.Request(r.ID), made))
		}
	}
	err = c.write(ctx, LabelTake, ops)
	if conflict := (*consul.ConflictError)(nil); errors.As(err, &conflict) && conflict.Op.Key() == key {
		return nil // the watch tells of that write
	}
	return err
}

// requestOf believes nothing of an ask but what a failover of this one group needs.
func requestOf(e consul.Entry, group, term string, now time.Time) (fleet.Request, bool) {
	id, err := ulid.ParseStrict(fleet.Base(e.Key))
	if err != nil || id.String() != fleet.Base(e.Key) || len(e.Value) > largestAsk {
		return fleet.Request{}, false
	}
	ask, err := records.Decode[fleet.Ask](e.Key, e.Value)
	if err != nil || ask.Term != term || !fleet.ValidName(ask.From) {
		return fleet.Request{}, false
	}
	r := operation.New(id.String(), ask.By, now, fleet.RequestFailover, []string{group})
	r.Node, r.Force, r.Within = ask.From, ask.Force, min(max(ask.Within, 0), longestWithin)
	return r, true
}
