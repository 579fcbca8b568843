package clusterjobs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Sample counts for MEMORY USAGE, which blocks the server.
const (
	fewSamples  = 5
	manySamples = 10_000
	allSamples  = 0
)

// Preflight checks planned moves against the live servers, and changes nothing. It returns an error that wraps
// slotmove.ErrCannot if a key is too large, a target lacks the memory, or the data of a module would be split. It measures
// keys for about the given time, and returns how many it did not get to.
func (r *Runner) Preflight(ctx context.Context, o fleet.ClusterOperation, within time.Duration) (unmeasured int64, err error) {
	m := r.newMigration(o)
	defer m.close()
	m.views = r.Views(ctx)
	masters, err := slotmove.FindMasters(r.Layout, m.views, nil)
	if err != nil {
		return 0, err
	}
	for _, v := range masters {
		tasks, err := withTimeout(ctx, m.movers[v.Myself].SlotTasks)
		if err != nil {
			return 0, err
		}
		m.ways[v.Myself] = tasks.Way
	}
	var works []slotmove.Work
	for _, move := range o.Moves {
		// A new shard does not run yet. It will have the engine and settings of the source, which stands in for it.
		if from := masters[move.From].Myself; from != "" {
			works = append(works, slotmove.Work{Slots: move.Slots, From: from, To: cmp.Or(masters[move.To].Myself, from)})
		}
	}
	return m.preflight(ctx, works, within)
}

// preflight refuses work that could not be completed, before any of it is done. Keys are only measured if everything
// that the sources hold would be too much.
func (m *migration) preflight(ctx context.Context, works []slotmove.Work, within time.Duration) (unmeasured int64, err error) {
	if err := m.refuseForeignKeys(ctx, works); err != nil {
		return 0, err
	}
	var pairs []*pair
	atMost, need, slots := map[string]int64{}, map[string]int64{}, map[string]fleet.Slots{}
	for _, w := range works {
		p := m.pair(w)
		if err := p.measureTarget(ctx); err != nil {
			return 0, err
		}
		if slices.ContainsFunc(works, func(other slotmove.Work) bool { return other.From == w.To }) {
			p.capacity.Bounded = false // the target is also a source, so rely on per-batch checks
		}
		if w.From == w.To {
			p.capacity.Target = "the new shard"
		}
		pairs, atMost[w.To], slots[w.To] = append(pairs, p), atMost[w.To]+p.held, slots[w.To].With(w.Slots)
	}
	for _, p := range pairs {
		_, whole := p.atomicLimit()
		if p.capacity.Holds(atMost[p.To]) && (whole || p.capacity.Takes(p.held)) {
			continue
		}
		bytes, rest, err := p.estimateSize(ctx, !whole, time.Now().Add(within/time.Duration(len(pairs))))
		if err != nil {
			return 0, err
		}
		need[p.To], unmeasured = need[p.To]+bytes, unmeasured+rest
	}
	for _, p := range pairs {
		err = cmp.Or(err, p.capacity.Lacks(slots[p.To], need[p.To]))
	}
	return unmeasured, err
}

// estimateSize estimates the size of the pair's slots from the keys that it can measure until the deadline. If they move key by
// key, it refuses oversized keys.
func (p *pair) estimateSize(ctx context.Context, byKeys bool, deadline time.Time) (bytes, unmeasured int64, err error) {
	counts, err := p.keyCounts(ctx, p.From, p.Slots)
	if err != nil {
		return 0, 0, err
	}
	var all, measured int64
	for _, n := range counts {
		all += n
	}
	for rest := p.Slots; len(rest) > 0 && measured < all && (measured == 0 || time.Now().Before(deadline)); {
		batch, _ := slotmove.Batch(0).Of(rest, counts)
		sizes, err := p.sizesIn(ctx, batch)
		if err == nil && byKeys {
			err = p.refuseLarge(ctx, sizes)
		}
		if err != nil {
			return 0, 0, err
		}
		rest, bytes, measured = rest.Without(batch), bytes+slotmove.Sum(sizes), measured+int64(len(sizes))
	}
	return slotmove.Estimate(bytes, measured, all, p.average), max(0, all-measured), nil
}

// measureTarget updates the target's capacity and counts its evictions since the last call.
func (p *pair) measureTarget(ctx context.Context) error {
	source, err := withTimeout(ctx, p.source.Observe)
	if err != nil {
		return err
	}
	target, err := withTimeout(ctx, p.target.Observe)
	if err != nil {
		return err
	}
	limits, err := withTimeout(ctx, func(ctx context.Context) (map[string]string, error) {
		return p.target.ConfigGet(ctx, "proto-max-bulk-len", "client-query-buffer-limit", "repl-backlog-size")
	})
	if err != nil {
		return err
	}
	limit := func(name string) int64 {
		n, _ := strconv.ParseInt(limits[name], 10, 64)
		return n
	}
	p.capacity = slotmove.Capacity{Target: p.name(p.To), Value: min(limit("proto-max-bulk-len"), limit("client-query-buffer-limit")), NodeTimeout: p.Layout.Cluster.NodeTimeout.Std()}
	// Slots that are already open were checked before, and must not stay open in a cache that is always full.
	p.capacity = p.capacity.WithMemory(target.MaxMemory, target.UsedMemory-target.Uncounted, target.Policy, p.request.AllowEviction || p.Halfway)
	if len(target.Replicas) > 0 {
		p.capacity.Backlog = max(0, limit("repl-backlog-size")-target.Backlog)
	}
	if p.evicted != nil {
		p.tally.Evicted += max(0, target.Evicted-*p.evicted)
	}
	p.evicted, p.limited, p.held = &target.Evicted, target.MaxMemory > 0, source.UsedMemory
	p.average = max(0, source.UsedMemory-source.Backlog) / max(1, source.Keys)
	p.take = p.target.AssignSlots
	if target.Engine == fleet.EngineRedis {
		p.take = p.target.TakeSlots
	}
	p.lacksFunctions = source.Libraries > 0 && target.Libraries == 0
	return nil
}

// checkSizes rejects unmovable keys before their slots are opened. It measures nothing if the source's
// entire dataset would fit.
func (p *pair) checkSizes(ctx context.Context, slots fleet.Slots) (err error) {
	p.weighed = slots
	p.sizes = nil
	if p.capacity.Takes(p.held) {
		return nil
	}
	if p.sizes, err = p.sizesIn(ctx, slots); err != nil {
		return err
	}
	return cmp.Or(p.refuseLarge(ctx, p.sizes), p.capacity.Lacks(slots, slotmove.Sum(p.sizes)))
}

// checkNewKeys checks keys of the batch that weigh has not seen: they are newer, or their slot has too many.
func (p *pair) checkNewKeys(ctx context.Context, slots fleet.Slots, found [][]string) error {
	if len(slots.Common(p.weighed)) == 0 || p.capacity.Takes(p.held) { // keys of a slot that the target owns must follow it
		return nil
	}
	unseen := slices.DeleteFunc(slices.Concat(found...), func(key string) bool { _, seen := p.sizes[key]; return seen })
	sizes, err := p.sizesOf(ctx, unseen, fewSamples)
	if err != nil {
		return err
	}
	if len(sizes) > 0 { // the sizes of keys that have moved are not needed any more
		for _, key := range slices.Concat(found...) {
			sizes[key] = cmp.Or(sizes[key], p.sizes[key])
		}
		p.sizes = sizes
	}
	return cmp.Or(p.refuseLarge(ctx, sizes), p.capacity.Lacks(slots, slotmove.Sum(sizes)))
}

// sizesIn measures the source's keys of some slots.
func (p *pair) sizesIn(ctx context.Context, slots fleet.Slots) (map[string]int64, error) {
	const mostInSlot = 100_000
	keys, err := p.keysIn(ctx, p.From, slots, mostInSlot)
	if err != nil {
		return nil, err
	}
	return p.sizesOf(ctx, slices.Concat(keys...), fewSamples)
}

func (p *pair) sizesOf(ctx context.Context, keys []string, samples int) (map[string]int64, error) {
	const atOnce = 500
	all := make(map[string]int64, len(keys))
	for some := range slices.Chunk(keys, atOnce) {
		sizes, err := withTimeout(ctx, func(ctx context.Context) (map[string]int64, error) { return p.source.KeySizes(ctx, some, samples) })
		if err != nil {
			return nil, err
		}
		maps.Copy(all, sizes)
	}
	return all, nil
}

// refuseLarge returns an error for a key that MIGRATE cannot move, or not without a failover. It measures the
// candidates again with more samples, and corrects their sizes.
func (p *pair) refuseLarge(ctx context.Context, sizes map[string]int64) error {
	var large []string
	for key, size := range sizes {
		if size > p.capacity.Largest(false) {
			large = append(large, key)
		}
	}
	slices.Sort(large)
	closer, err := p.sizesOf(ctx, large, manySamples)
	if err != nil {
		return err
	}
	maps.Copy(sizes, closer)
	for _, key := range large {
		isString, err := withTimeout(ctx, func(ctx context.Context) (bool, error) { return p.source.IsString(ctx, key) })
		if err := cmp.Or(err, p.capacity.Blocks(key, sizes[key], isString)); err != nil {
			return err
		}
	}
	return p.capacity.RefusesValue(sizes)
}

// tooLarge checks whether key size explains why a healthy target did not confirm keys. A target
// disconnects silently on a value above its limits, and blocks while it loads a large one.
func (p *pair) tooLarge(ctx context.Context, keys []string) error {
	sizes, err := p.sizesOf(ctx, keys, allSamples)
	if err != nil || p.measureTarget(ctx) != nil {
		return nil //nolint:nilerr // then that is the reason
	}
	key, size := slotmove.LargestKey(sizes)
	if err := p.capacity.TooSlow(key, size); err != nil && p.stalled != "" {
		p.unconfirmed = []string{key}
		return err
	}
	return p.capacity.Refuses(fleet.SlotsOf(fleet.SlotOf(keys[0])), sizes)
}
