package repair

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/text"
)

// contested finds slots that two masters claim. The master with the lower epoch will delete its
// keys on learning of the other claim, so they are migrated first.
func (f finder) contested() []Finding {
	for i, low := range f.masters {
		for _, high := range f.masters[:i] {
			both := low.Slots.Common(high.Slots)
			if len(both) == 0 {
				continue
			}
			if low.Epoch > high.Epoch {
				low, high = high, low
			}
			what := fmt.Sprintf("both %s and %s claim", f.name(low.ID), f.name(high.ID))
			if f.shardOf(low.ID).Has(high.ID) {
				return []Finding{{What: fmt.Sprintf("%s the slots of shard %d: the first will step down once they connect over the cluster bus", what, f.shardOf(low.ID).Number)}}
			}
			return f.merge(what, both, low.ID, high.ID, low.ID)
		}
	}
	return nil
}

// merge returns findings that move keys to their slots' owner. Duplicate keys need an operator's
// choice; counts is the master whose copies a Move keeps.
func (f finder) merge(what string, slots fleet.Slots, from, to, counts string) (found []Finding) {
	if safe := slots.Without(f.Twice); len(safe) > 0 {
		found = append(found, Finding{What: what + " slots " + safe.Brief(), Repair: "moved the keys to " + f.name(to), Acts: []Act{{Move, safe, from, to}}})
	}
	twice := slots.Common(f.Twice)
	if len(twice) == 0 {
		return found
	}
	out := Finding{What: fmt.Sprintf("%s and %s have duplicate keys in slots %s", f.name(from), f.name(to), twice.Brief())}
	for _, pair := range [][2]string{{to, from}, {from, to}} {
		kept, other := pair[0], pair[1]
		number := f.shardOf(kept).Number
		if number != f.choice.Keep {
			out.Ways = append(out.Ways, LossyFix{fmt.Sprintf("--keep %d", number), "the values that " + f.name(other) + " has for these keys; all other keys are kept"})
			continue
		}
		if kept != counts {
			out.Acts = []Act{{Drop, twice, other, kept}}
		}
		out.Ways = nil
		out.Repair = "kept the values from " + f.name(kept) + " and stored them on " + f.name(to)
		out.Acts = append(out.Acts, Act{Move, twice, from, to})
		break
	}
	return append(found, out)
}

// unowned finds unassigned slots. A shard without a master may have their keys.
func (f finder) unowned() []Finding {
	slots := fleet.AllSlots().Without(f.claimed)
	if len(slots) == 0 {
		return nil
	}
	out := Finding{What: "no master owns slots " + slots.Brief()}
	for _, s := range f.Layout.Shards {
		_, has := f.masterOf(s.Members[0].ID)
		if loading, found := f.loading(s); found && !has {
			return []Finding{loading}
		}
		if !has && !slices.Contains(f.choice.GiveUp, s.Number) {
			out.What += fmt.Sprintf(", and shard %d, which may have their keys, has no reachable master", s.Number)
			out.Ways = []LossyFix{giveUp(s, "the shard's keys in these slots")}
			return []Finding{out}
		}
	}
	if len(f.masters) == 0 {
		return []Finding{out}
	}
	return []Finding{f.assign(out, slots)}
}

// assign picks an owner for each slot: a master with keys in it, else its last known owner, else an
// adjacent slot's owner.
func (f finder) assign(out Finding, slots fleet.Slots) Finding {
	gets := map[string]fleet.Slots{}
	give := func(id string, some fleet.Slots) {
		gets[id], slots = gets[id].With(slots.Common(some)), slots.Without(some)
	}
	for _, m := range f.masters {
		give(m.ID, f.Holds[m.ID])
	}
	for _, m := range f.masters {
		for _, v := range f.Views {
			n, _ := v.Node(m.ID)
			give(m.ID, n.Slots)
		}
	}
	for _, r := range slots {
		at := slices.IndexFunc(f.masters, func(m nodesconf.Node) bool {
			has := m.Slots.With(gets[m.ID])
			return has.Has(r.First-1) || has.Has(r.Last+1)
		})
		give(f.masters[max(at, 0)].ID, fleet.Slots{r})
	}
	var names []string
	for _, m := range f.masters {
		if len(gets[m.ID]) > 0 {
			names = append(names, f.name(m.ID))
			out.Acts = append(out.Acts, Act{Deed: Assign, Slots: gets[m.ID], To: m.ID})
		}
	}
	out.Repair = "assigned the slots to " + text.List(names)
	return out
}

// disagreed finds instances whose slot map contradicts the owner's claim.
func (f finder) disagreed() (found []Finding) {
	for _, m := range f.masters {
		var slots fleet.Slots
		var names []string
		for _, id := range slices.Sorted(maps.Keys(f.Views)) {
			if n, knows := f.Views[id].Node(m.ID); knows && len(m.Slots.Without(n.Slots)) > 0 {
				slots, names = slots.With(m.Slots.Without(n.Slots)), append(names, f.name(id))
			}
		}
		if slices.Sort(names); len(names) > 0 {
			found = append(found, Finding{What: fmt.Sprintf("%s owns slots %s, but the slot map differs on %s", f.name(m.ID), slots.Brief(), text.List(names)),
				Repair: "updated the slot maps", Acts: []Act{{Deed: Assign, Slots: slots, To: m.ID}}})
		}
	}
	return found
}
