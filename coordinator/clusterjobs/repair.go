package clusterjobs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelTakeover is the effect of a repair that promotes a replica without votes.
const LabelTakeover effect.Label = "cluster.take-over"

// labelElect is the effect of a repair that makes a replica stand for election.
const labelElect effect.Label = "cluster.elect"

const (
	// repairRounds limits the examine-and-fix iterations.
	repairRounds = 10
	// gossipTimeout limits the wait for gossip after each round.
	gossipTimeout = 3 * time.Second
	// allKeys is more than any slot has.
	allKeys = 1 << 30
)

// repair runs TaskRepair. Findings that persist after their fix are returned in result.Left.
func (r *Runner) repair(ctx context.Context, choice fleet.RepairChoice) (result repair.Result, err error) {
	m := r.newMigration(fleet.ClusterOperation{})
	defer m.close()
	r.Layout = r.Layout.Clone()
	for round := 0; ; round++ {
		seen, err := m.examine(ctx)
		if err != nil {
			return result, err
		}
		result.Left = repair.Find(seen, choice)
		due := slices.DeleteFunc(slices.Clone(result.Left), func(f repair.Finding) bool {
			return len(f.Acts) == 0 || slices.ContainsFunc(result.Repaired, func(done repair.Finding) bool { return done.What == f.What })
		})
		if len(due) == 0 || round == repairRounds {
			result.Repaired = slices.DeleteFunc(result.Repaired, func(done repair.Finding) bool {
				return slices.ContainsFunc(result.Left, func(f repair.Finding) bool { return done.What == f.What })
			})
			return result, nil
		}
		for _, f := range due {
			for _, act := range f.Acts {
				if err := m.applyRepair(ctx, act, &result); err != nil {
					result.Left = []repair.Finding{f}
					return result, err
				}
			}
			result.Repaired = append(result.Repaired, f)
		}
		pollUntil(ctx, gossipTimeout, func() bool { return m.slotMapsAgree(ctx) })
	}
}

// slotMapsAgree reports whether all reachable instances have the same slot map.
func (m *migration) slotMapsAgree(ctx context.Context) bool {
	seen := map[string]bool{}
	for _, v := range m.Views(ctx) {
		seen[v.Map()] = true
	}
	return len(seen) == 1
}

// examine collects every instance's cluster view and key counts.
func (m *migration) examine(ctx context.Context) (repair.Seen, error) {
	m.views = m.Views(ctx)
	seen := repair.Seen{Layout: m.Layout, Views: m.views, Holds: map[string]fleet.Slots{}, Copies: map[string]repair.Copy{},
		HasModules: m.HasModules, Loading: m.findLoading(ctx)}
	for _, id := range seen.Loading {
		delete(m.views, id) // some engines show their view while they load
	}
	for _, id := range slices.Sorted(maps.Keys(m.views)) {
		if !m.views[id].Self().Replica {
			continue
		}
		in, err := withTimeout(ctx, m.movers[id].Observe)
		if err != nil {
			return seen, err
		}
		seen.Copies[id] = repair.Copy{Keys: in.Keys, Offset: in.Offset}
	}
	for _, master := range repair.Masters(m.Layout, m.views) {
		counts, err := m.keyCounts(ctx, master.ID, fleet.AllSlots())
		if err != nil {
			return seen, err
		}
		var slots []int
		for slot, n := range counts {
			if n > 0 {
				slots = append(slots, slot)
			}
		}
		holds := fleet.SlotsOf(slots...)
		for other, its := range seen.Holds {
			if err := m.forDuplicateKeys(ctx, holds.Common(its), master.ID, other, func(slot int, _ []string) error {
				seen.Twice = seen.Twice.With(fleet.SlotsOf(slot))
				return nil
			}); err != nil {
				return seen, err
			}
		}
		seen.Holds[master.ID] = holds
	}
	return seen, nil
}

// findLoading returns the IDs of the instances that are loading their data.
func (r *Runner) findLoading(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.Network.Timeout, queryTimeout))
	defer cancel()
	members := r.Layout.Members()
	ids := make([]string, len(members))
	var asked sync.WaitGroup
	for i, member := range members {
		asked.Go(func() {
			in, err := r.servers[member.ID].Observe(ctx)
			if in.Loading || err != nil && slices.Contains(r.Loading, member.ID) {
				ids[i] = member.ID
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// forDuplicateKeys calls f for each slot with keys that exist on both a and b.
func (m *migration) forDuplicateKeys(ctx context.Context, slots fleet.Slots, a, b string, f func(slot int, keys []string) error) error {
	for slot := range slots.All() {
		var sides [2][]string
		for i, id := range []string{a, b} {
			found, err := m.keysIn(ctx, id, fleet.SlotsOf(slot), allKeys)
			if err != nil {
				return err
			}
			sides[i] = slices.Concat(found...)
		}
		slices.Sort(sides[1])
		same := slices.DeleteFunc(sides[0], func(key string) bool { _, has := slices.BinarySearch(sides[1], key); return !has })
		if len(same) > 0 {
			if err := f(slot, same); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *migration) applyRepair(ctx context.Context, act repair.Act, result *repair.Result) error {
	switch act.Deed {
	case repair.Move:
		return m.MoveKeys(ctx, act.Slots, act.From, act.To)
	case repair.Close:
		return m.closeSlots(ctx, act.From, act.Slots)
	case repair.Assign:
		return m.assign(ctx, act.Slots, act.To)
	case repair.Drop:
		return m.forDuplicateKeys(ctx, act.Slots, act.From, act.To, func(_ int, keys []string) error { return m.drop(ctx, act.From, keys) })
	case repair.Promote:
		return m.takeOver(ctx, act.To, act.Slots)
	case repair.Elect:
		return m.elect(ctx, act.To)
	case repair.Retire:
		m.Layout.Retired = append(m.Layout.Retired, act.From)
		result.Retire = append(result.Retire, act.From)
	}
	return nil
}

func (m *migration) drop(ctx context.Context, id string, keys []string) error {
	for _, key := range keys {
		if err := m.runEffect(ctx, LabelSlotDrop, callTimeout, func(ctx context.Context) error { return m.movers[id].DropKey(ctx, key) }); err != nil {
			return err
		}
	}
	return nil
}

// assign sets the slots' owner on all masters that know that node. Replicas reject the command and
// follow the higher epoch instead.
func (m *migration) assign(ctx context.Context, slots fleet.Slots, owner string) error {
	if err := runSteps(
		func() error { return m.runEffect(ctx, LabelSlotEpoch, callTimeout, m.movers[owner].RaiseEpoch) },
		func() error { return m.markSlots(ctx, LabelSlotTake, m.movers[owner].AssignSlots, slots, owner) },
	); err != nil {
		return err
	}
	for _, other := range repair.Masters(m.Layout, m.views) {
		if n, knows := m.views[other.ID].Node(owner); knows && !n.Replica && other.ID != owner {
			if err := m.markSlots(ctx, LabelSlotGive, m.movers[other.ID].AssignSlots, slots, owner); err != nil {
				return err
			}
		}
	}
	return nil
}

// elect makes a replica request the masters' votes, however old its data is. Without a majority, nothing changes.
func (m *migration) elect(ctx context.Context, id string) error {
	stand := func(ctx context.Context) error { return m.movers[id].Promote(ctx, redis.Forced) }
	if err := m.runEffect(ctx, labelElect, callTimeout, roles.Cluster.Guard(roles.ClusterRepair, stand)); err != nil {
		return err
	}
	failure := m.name(id) + " has not received the votes of most masters; check its log"
	return await(ctx, electionTimeout, failure, func(ctx context.Context) (bool, error) {
		v, err := m.view(ctx, id)
		return len(v.Self().Slots) > 0, err
	})
}

func (m *migration) takeOver(ctx context.Context, id string, unknown fleet.Slots) error {
	promote := func(ctx context.Context) error { return m.movers[id].TakeOver(ctx, unknown, nil) }
	if err := m.runEffect(ctx, LabelTakeover, callTimeout, roles.Cluster.Guard(roles.ClusterRepair, promote)); err != nil {
		return err
	}
	return await(ctx, callTimeout, fmt.Sprintf("%s has not taken over; check its log", m.name(id)), func(ctx context.Context) (bool, error) {
		v, err := m.view(ctx, id)
		return len(v.Self().Slots) > 0, err
	})
}
