package clusterjobs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelProxies is the effect of a notice to the cluster's proxies.
const LabelProxies effect.Label = "cluster.hold-proxies"

// withSlotsHeld runs a change that gives slots to the instance owner. The proxies hold publishers from before the
// change until all of them have moved their subscribers, so no message is lost. The change does not depend on that:
// if a proxy does not respond in time, only messages from or for its clients can be lost.
func (r *Runner) withSlotsHeld(ctx context.Context, views map[string]nodesconf.View, slots fleet.Slots, owner string,
	change func() error,
) error {
	registered := r.countProxies(ctx, slices.Sorted(maps.Keys(views))) // a proxy leaves an instance that does not answer
	live, proxies := slices.Sorted(maps.Keys(registered)), sum(registered)
	if proxies == 0 {
		return change()
	}
	holdFor := 3 * r.ProxyTimeout // ends the hold if the coordinator dies
	announce := func(step redis.HoldStep) (sent bool) {
		// A lost leadership must not leave commands waiting.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.ProxyTimeout)
		defer cancel()
		_ = r.Effects.Do(ctx, LabelProxies, func(ctx context.Context) error {
			sent = true // a notice may arrive even if its PUBLISH fails
			// The cluster bus drops a message if a link is down, so each instance with a proxy gets the notice directly too.
			at := time.Now()
			var direct sync.WaitGroup
			defer direct.Wait()
			for _, id := range live {
				if registered[id] > 0 {
					direct.Go(func() { _ = r.servers[id].HoldSlots(ctx, step, slots, at, holdFor) }) // it may have paused PUBLISH
				}
			}
			return r.servers[owner].HoldSlots(ctx, step, slots, at, holdFor)
		})
		return sent
	}
	defer announce(redis.HoldEnd)
	if announce(redis.HoldBegin) {
		paused := pollUntil(ctx, r.ProxyTimeout, func() bool {
			counts := r.countProxies(ctx, live)
			return len(counts) == len(live) && sum(counts) == 0
		})
		if paused {
			r.flushBus(ctx, views, live, slots, owner)
		}
	}
	if err := change(); err != nil {
		return err
	}
	// A proxy reads the slot map from any instance.
	pollUntil(ctx, r.ProxyTimeout, func() bool { return r.countAgreeing(ctx, live, slots, owner) == len(live) })
	if announce(redis.HoldResubscribe) {
		pollUntil(ctx, 2*r.ProxyTimeout, func() bool { return sum(r.countProxies(ctx, live)) >= proxies })
	}
	return nil
}

// flushBus waits until the old and the new owner of the slots have received every published message. One that arrived
// after a subscriber's move would be lost at the old owner, and delivered a second time at the new one.
func (r *Runner) flushBus(ctx context.Context, views map[string]nodesconf.View, live []string, slots fleet.Slots, owner string) {
	ctx, cancel := context.WithTimeout(ctx, r.ProxyTimeout)
	defer cancel()
	var masters []*redis.Server
	receivers := []string{owner}
	for _, id := range live {
		if owned := views[id].Self().Slots; len(owned) > 0 {
			masters = append(masters, r.servers[id])
			if id != owner && !slices.Equal(slots.Without(owned), slots) {
				receivers = append(receivers, id)
			}
		}
	}
	var flushing sync.WaitGroup
	defer flushing.Wait()
	for _, id := range receivers {
		flushing.Go(func() { _ = r.Network.AwaitBus(ctx, r.servers[id].Addr(), r.Password.Reveal(), masters) })
	}
}

// countProxies returns how many proxies are registered and not holding commands, for each instance that answers.
func (r *Runner) countProxies(ctx context.Context, ids []string) map[string]int {
	return r.countEach(ctx, ids, func(ctx context.Context, s *redis.Server) (int, error) { return s.Proxies(ctx) })
}

// countAgreeing returns how many of the instances know that the slots belong to owner.
func (r *Runner) countAgreeing(ctx context.Context, ids []string, slots fleet.Slots, owner string) int {
	return sum(r.countEach(ctx, ids, func(ctx context.Context, s *redis.Server) (int, error) {
		if v, _, err := s.Cluster(ctx); err != nil || len(slots.Without(slotmove.Owned(v, owner))) > 0 {
			return 0, err
		}
		return 1, nil
	}))
}

// countEach queries the instances concurrently, and omits those that fail.
func (r *Runner) countEach(ctx context.Context, ids []string, count func(context.Context, *redis.Server) (int, error)) map[string]int {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.Network.Timeout, redis.DefaultTimeout))
	defer cancel()
	counts := map[string]int{}
	var mu sync.Mutex
	var queries sync.WaitGroup
	for _, id := range ids {
		queries.Go(func() {
			if n, err := count(ctx, r.servers[id]); err == nil {
				mu.Lock()
				defer mu.Unlock()
				counts[id] = n
			}
		})
	}
	queries.Wait()
	return counts
}

func sum(counts map[string]int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}

// subscribedSlots returns the source's slots whose move makes a proxy move subscribers: those of sharded channels,
// slot 0, whose master has the other subscriptions, and the highest slot, with which the source may lose its last.
func (p *pair) subscribedSlots(ctx context.Context) fleet.Slots {
	if len(p.owned) == 0 || sum(p.countProxies(ctx, slices.Sorted(maps.Keys(p.views)))) == 0 {
		return nil
	}
	slots, err := withTimeout(ctx, p.source.SubscribedSlots)
	if err != nil {
		return p.owned
	}
	return slots.With(fleet.SlotsOf(0, p.owned[len(p.owned)-1].Last))
}
