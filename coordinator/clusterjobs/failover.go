package clusterjobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelFailover labels the effect of a shard switchover.
const LabelFailover effect.Label = "cluster.fail-over"

const (
	// readyTimeout limits the wait for a shard to be ready, before writes are paused.
	readyTimeout = 2 * time.Second
	// electionTimeout slightly exceeds the engine's manual failover timeout.
	electionTimeout = 6 * time.Second
	pollInterval    = 10 * time.Millisecond
)

// failover promotes a replica and measures the write pause, which lasts until the
// replica catches up. It polls for the result, since the engine's OK does not imply success (hazard
// R4).
func (r *Runner) failover(ctx context.Context, to string) (p shardfailover.Promotion, err error) {
	member, _, isMember := r.Layout.Member(to)
	if !isMember {
		return p, fmt.Errorf("the cluster has no instance %s", to)
	}
	var why, from string
	var views shardfailover.Views
	led := false
	// Instances learn of a new replica by its pings, which are half a node timeout apart at most.
	fit := pollUntil(ctx, readyTimeout+r.Layout.Cluster.NodeTimeout.Std()/2, func() bool {
		views = r.Views(ctx)
		if led, from = shardfailover.Leads(r.Layout, views, to), views[to].Self().Follows; led {
			return true
		}
		if why = shardfailover.Obstacle(r.Layout, views, to); why == "" && !r.catchesUp(ctx, from, to) {
			why = member.Name() + " lags behind its master"
		}
		return why == ""
	})
	switch {
	case !fit:
		return p, errors.New(why)
	case led:
		return p, nil
	}
	began, demoted := time.Now(), false
	err = r.withSlotsHeld(ctx, views, views[from].Self().Slots, to, func() error {
		if slices.Contains(r.RestartedForModules, member.Addr()) {
			defer r.unpause(ctx, from)
			if err := r.pauseAndCatchUp(ctx, from, member); err != nil {
				return err
			}
		}
		if err := r.checkSkips(ctx, member); err != nil {
			return err
		}
		promote := func(ctx context.Context) error { return r.servers[to].Promote(ctx, redis.Planned) }
		if err := r.Effects.Do(ctx, LabelFailover, roles.Cluster.Guard(roles.Switchover, promote)); err != nil {
			return err
		}
		pollUntil(ctx, electionTimeout, func() bool {
			v, _, err := r.servers[from].Cluster(ctx)
			demoted = err == nil && v.Self().Replica
			return err != nil || demoted
		})
		return nil
	})
	if err != nil {
		return p, err
	}
	p.Held = fleet.Duration(time.Since(began).Round(time.Millisecond))
	if !pollUntil(ctx, readyTimeout, func() bool {
		views = r.Views(ctx)
		return shardfailover.Leads(r.Layout, views, to)
	}) {
		return p, fmt.Errorf("promotion of %s was requested, but not all masters have confirmed it after %s; check its log",
			member.Name(), time.Since(began).Round(time.Second))
	}
	if in, err := r.servers[to].Observe(ctx); err == nil && (demoted || views[from].Self().Replica) {
		p.ReplID = in.ReplID
	}
	return p, nil
}

// pauseAndCatchUp pauses the master's writes, and returns an error unless the replica has received them all.
func (r *Runner) pauseAndCatchUp(ctx context.Context, master string, replica fleet.ShardMember) error {
	err := r.Effects.Do(ctx, LabelFailover, func(ctx context.Context) error {
		return r.servers[master].PauseWrites(ctx, readyTimeout+electionTimeout)
	})
	if err != nil {
		return err
	}
	if !r.catchesUp(ctx, master, replica.ID) {
		return errors.New(replica.Name() + " lags behind its master")
	}
	return nil
}

// checkSkips returns an error if the replica has failed to run a write. The engine's own switchover compares only
// offsets, which count such writes.
func (r *Runner) checkSkips(ctx context.Context, replica fleet.ShardMember) error {
	in, err := r.servers[replica.ID].Observe(ctx)
	if err == nil && r.servers[replica.ID].SkippedWrites(ctx, &in) > 0 {
		return errors.New(replica.Name() + " has skipped writes, and must restart for a full sync")
	}
	return err
}

// unpause ends a server's write pause, also after a loss of leadership.
func (r *Runner) unpause(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readyTimeout)
	defer cancel()
	_ = r.Effects.Do(ctx, LabelFailover, r.servers[id].Unpause) // the pause also expires
}

// catchesUp reports whether the replica quickly reaches its master's current offset. Any lag would
// extend the write pause.
func (r *Runner) catchesUp(ctx context.Context, master, replica string) bool {
	ahead, err := r.servers[master].Observe(ctx)
	return err == nil && pollUntil(ctx, queryTimeout, func() bool {
		in, err := r.servers[replica].Observe(ctx)
		return err == nil && in.LinkUp && in.Offset >= ahead.Offset
	})
}

// pollUntil polls a condition and reports whether it became true in time.
func pollUntil(ctx context.Context, within time.Duration, is func() bool) bool {
	for end := time.Now().Add(within); !is(); time.Sleep(pollInterval) {
		if ctx.Err() != nil || time.Now().After(end) {
			return false
		}
	}
	return true
}
