// Package slotmove decides how slots move between the masters of a cluster, from what the instances say. It is pure.
package slotmove

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

// Masters are the views of the shards' masters, by the shards' numbers.
type Masters map[int]nodesconf.View

// FindMasters wants one for each shard. It does without that of a shard to which no slots go, and which has none.
func FindMasters(l *fleet.Layout, views map[string]nodesconf.View, moves []fleet.SlotMove) (Masters, error) {
	masters := Masters{}
	for _, s := range l.Shards {
		if v, found := masterOf(s, views); found {
			masters[s.Number] = v
		} else if hasSlots(s, views) || len(views) == 0 {
			return nil, noMaster(s.Number)
		}
	}
	for _, m := range moves {
		if _, found := masters[m.To]; !found {
			return nil, noMaster(m.To)
		}
	}
	return masters, nil
}

func noMaster(shard int) error {
	return fmt.Errorf("shard %d has no master that answers, or its instances do not agree on one yet", shard)
}

// masterOf is the one master of a shard that has slots or replicas, or else its only one.
func masterOf(s fleet.Shard, views map[string]nodesconf.View) (nodesconf.View, bool) {
	var all, meant []string
	for _, seat := range s.Seats {
		switch v, answers := views[seat.ID]; {
		case !answers:
		case v.Self().Replica:
			if s.Has(v.Self().Follows) {
				meant = append(meant, v.Self().Follows)
			}
		case len(v.Self().Slots) > 0:
			meant = append(meant, seat.ID)
		default:
			all = append(all, seat.ID)
		}
	}
	if len(meant) > 0 {
		all = slices.Compact(meant)
	}
	if len(all) != 1 {
		return nodesconf.View{}, false
	}
	v, answers := views[all[0]]
	outranked := slices.ContainsFunc(v.Nodes, func(n nodesconf.Node) bool { return s.Has(n.ID) && len(n.Slots) > 0 && n.Epoch > v.Self().Epoch })
	return v, answers && !v.Self().Replica && !outranked
}

// hasSlots: somebody says so.
func hasSlots(s fleet.Shard, views map[string]nodesconf.View) bool {
	for _, v := range views {
		if slices.ContainsFunc(v.Nodes, func(n nodesconf.Node) bool { return s.Has(n.ID) && len(n.Slots) > 0 }) {
			return true
		}
	}
	return false
}

// Owned are the slots of an instance in a view.
func Owned(v nodesconf.View, id string) fleet.Slots {
	n, _ := v.Node(id)
	return n.Slots
}

// Done are the slots of a move that its target owns on all masters, and that are open on none.
func (ms Masters) Done(m fleet.SlotMove) fleet.Slots {
	done := m.Slots
	for _, v := range ms {
		done = done.Common(Owned(v, ms[m.To].Myself)).Without(v.Open())
	}
	return done
}

// Work are slots about which two masters have something to do.
type Work struct {
	Slots    fleet.Slots
	From, To string
	// Halfway: they were begun, and are finished before all others, whatever that takes.
	Halfway bool
}

// Left is what the moves still need, in its order. A slot comes from who claims it, whatever the move says.
func (ms Masters) Left(moves []fleet.SlotMove) []Work {
	var open, claimed fleet.Slots
	for _, v := range ms {
		open, claimed = open.With(v.Open()), claimed.With(v.Self().Slots)
	}
	var first, then, fresh []Work
	for _, m := range moves {
		to := ms[m.To]
		left := m.Slots.Without(ms.Done(m))
		begun := left.Common(open.With(to.Self().Slots))
		for _, shard := range slices.Sorted(maps.Keys(ms)) {
			v := ms[shard]
			if shard == m.To {
				continue
			}
			own := v.Self().Slots
			// It has no claim, and yet a mark, another owner in mind, or perhaps keys.
			astray := begun.Common(v.Open()).With(left.Common(to.Self().Slots).Without(Owned(v, to.Myself)))
			if shard == m.From || ms[m.From].Myself == "" {
				astray = astray.With(left.Without(claimed)).With(begun.Common(to.Self().Slots).Common(to.Open()))
			}
			first = append(first, Work{begun.Common(own), v.Myself, to.Myself, true})
			then = append(then, Work{astray.Without(own), v.Myself, to.Myself, true})
			fresh = append(fresh, Work{left.Without(begun).Common(own), v.Myself, to.Myself, false})
		}
	}
	empty := func(w Work) bool { return len(w.Slots) == 0 }
	return slices.DeleteFunc(slices.Concat(first, then, ms.seedFirst(slices.DeleteFunc(fresh, empty))), empty)
}

// seedFirst gives each further target without slots one of them before the rest moves. Only masters with slots vote,
// and the masters were spread over the nodes with all targets in mind.
func (ms Masters) seedFirst(fresh []Work) []Work {
	var seeds []Work
	for _, shard := range slices.Sorted(maps.Keys(ms)) {
		v := ms[shard]
		if at := slices.IndexFunc(fresh, func(w Work) bool { return w.To == v.Myself }); at > 0 && len(v.Self().Slots) == 0 {
			seed := fresh[at]
			seed.Slots = seed.Slots.Lowest(1)
			seeds, fresh[at].Slots = append(seeds, seed), fresh[at].Slots.Without(seed.Slots)
		}
	}
	return append(seeds, fresh...)
}

// Parts are slots by who of two masters claims them.
type Parts struct {
	// Source are the source's alone, and Both those that the target has taken before the source knows it.
	Source, Both fleet.Slots
	// Target are the target's alone; Nobody claims the rest.
	Target, Nobody fleet.Slots
	// Unknown are those of Source that the target does not know as such. Redis heeds no news of a slot that it imports: after a
	// failover of the source it has no owner for it, and serves no key at all.
	Unknown fleet.Slots
}

// Part refuses slots that a third shard owns.
func Part(l *fleet.Layout, slots fleet.Slots, from, to nodesconf.View) (Parts, error) {
	source, target := slots.Common(from.Self().Slots), slots.Common(to.Self().Slots)
	p := Parts{Source: source.Without(target), Both: source.Common(target), Target: target.Without(source), Nobody: slots.Without(source).Without(target)}
	p.Unknown = p.Source.Without(Owned(to, from.Myself))
	if from.Self().Replica || to.Self().Replica || from.Myself == to.Myself {
		return p, fmt.Errorf("%s and %s are not two masters", from.Self().Addr, to.Self().Addr)
	}
	for _, n := range slices.Concat(from.Nodes, to.Nodes) {
		_, shard, seated := l.Seat(n.ID)
		if third := p.Nobody.Common(n.Slots); len(third) > 0 && seated && !shard.Has(from.Myself) && !shard.Has(to.Myself) {
			return p, fmt.Errorf("slots %s belong to shard %d, which is neither source nor target", third.Brief(), shard.Number)
		}
	}
	return p, nil
}

// Followers are the replicas of a master that answer.
func Followers(views map[string]nodesconf.View, master string) (ids []string) {
	for _, id := range slices.Sorted(maps.Keys(views)) {
		if views[id].Self().Follows == master {
			ids = append(ids, id)
		}
	}
	return ids
}

// Remains is nil where no master knows of a slot that the shard owns, or has one open with it.
func (ms Masters) Remains(s fleet.Shard) error {
	var slots fleet.Slots
	for _, v := range ms {
		for _, seat := range s.Seats {
			slots = slots.With(Owned(v, seat.ID))
		}
		for _, open := range []map[int]string{v.Migrating, v.Importing} {
			for slot, other := range open {
				if s.Has(other) || s.Has(v.Myself) {
					slots = slots.With(fleet.SlotsOf(slot))
				}
			}
		}
	}
	if len(slots) > 0 {
		return fmt.Errorf("shard %d still has slots %s: a shard goes only when its slots have moved to others", s.Number, slots.Brief())
	}
	return nil
}
