package keeper

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// LabelFailover is the effect of a planned failover.
const LabelFailover effect.Label = "cluster.fail-over"

const (
	// fitWithin is how long a shard may take to be fit for a failover, while its writes go on.
	fitWithin = 2 * time.Second
	// electedWithin is a little more than the engine gives a planned failover.
	electedWithin = 6 * time.Second
	lookAgain     = 10 * time.Millisecond
)

// failover makes a replica its shard's master, and gives for how long writes were held at most. The engine holds them
// until the replica has them all; its OK says nothing of the outcome (hazard R4).
func (k *Keeper) failover(ctx context.Context, to string) (held fleet.Duration, err error) {
	seat, _, seated := k.Layout.Seat(to)
	if !seated {
		return 0, fmt.Errorf("the cluster has no instance %s", to)
	}
	var why, from string
	var views shardfailover.Views
	led := false
	// Instances learn of a new replica by its pings, which are half a node timeout apart at most.
	fit := soon(ctx, fitWithin+k.Layout.Cluster.NodeTimeout.Std()/2, func() bool {
		views = k.Look(ctx)
		if led, from = shardfailover.Leads(k.Layout, views, to), views[to].Self().Follows; led {
			return true
		}
		if why = shardfailover.Obstacle(k.Layout, views, to); why == "" && !k.keepsUp(ctx, from, to) {
			why = seat.Name() + " lags behind its master"
		}
		return why == ""
	})
	switch {
	case !fit:
		return 0, errors.New(why)
	case led:
		return 0, nil
	}
	began := time.Now()
	err = k.withSlotsHeld(ctx, views, views[from].Self().Slots, to, func() error {
		if err := k.Effects.Do(ctx, LabelFailover, func(ctx context.Context) error { return k.servers[to].Promote(ctx, redis.Planned) }); err != nil {
			return err
		}
		soon(ctx, electedWithin, func() bool {
			v, _, err := k.servers[from].Cluster(ctx)
			return err != nil || v.Self().Replica
		})
		return nil
	})
	if err != nil {
		return 0, err
	}
	held = fleet.Duration(time.Since(began).Round(time.Millisecond))
	if !soon(ctx, fitWithin, func() bool { return shardfailover.Leads(k.Layout, k.Look(ctx), to) }) {
		return held, fmt.Errorf("%s was asked to take over, and after %s not all masters name it; its log says why", seat.Name(), time.Since(began).Round(time.Second))
	}
	return held, nil
}

// keepsUp: the replica soon has what its master has now. What it lacks then, it has to get while writes are held.
func (k *Keeper) keepsUp(ctx context.Context, master, replica string) bool {
	ahead, err := k.servers[master].Observe(ctx)
	return err == nil && soon(ctx, lookWithin, func() bool {
		in, err := k.servers[replica].Observe(ctx)
		return err == nil && in.LinkUp && in.Offset >= ahead.Offset
	})
}

// soon tells whether something comes true in time.
func soon(ctx context.Context, within time.Duration, is func() bool) bool {
	for end := time.Now().Add(within); !is(); time.Sleep(lookAgain) {
		if ctx.Err() != nil || time.Now().After(end) {
			return false
		}
	}
	return true
}
