package repair

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// open finds interrupted migrations and keys on a master that does not own their slot. It assumes
// one owner per slot, and reports each slot at most once.
func (f finder) open() (found []Finding) {
	var taken fleet.Slots
	for _, m := range f.masters {
		towards := map[string]fleet.Slots{}
		for slot, to := range f.Views[m.ID].Migrating {
			if m.Slots.Has(slot) {
				towards[to] = towards[to].With(fleet.SlotsOf(slot))
			}
		}
		// A target ignores a failover of the source, whose new master has no marks. It serves nothing until the move continues.
		for _, target := range f.masters {
			v := f.Views[target.ID]
			known, _ := v.Node(m.ID)
			towards[target.ID] = towards[target.ID].With(v.Open().Common(m.Slots).Without(known.Slots))
		}
		for _, to := range slices.Sorted(maps.Keys(towards)) {
			found, taken = append(found, f.migrating(m, to, towards[to])...), taken.With(towards[to])
		}
	}
	for _, m := range f.masters {
		for _, owner := range f.masters {
			if f.shardOf(m.ID).Has(owner.ID) {
				continue // copies from before a failover: see split
			}
			if f.keepsModuleKeys(m) {
				break
			}
			astray := f.Holds[m.ID].Without(m.Slots).Common(owner.Slots).Without(taken)
			what := fmt.Sprintf("%s has keys that clients cannot reach, because %s owns", f.name(m.ID), f.name(owner.ID))
			found, taken = append(found, f.merge(what, astray, m.ID, owner.ID, owner.ID)...), taken.With(astray)
		}
	}
	// This includes a target that was replaced in a failover. It stays a master for as long as it imports.
	for _, member := range f.Layout.Members() {
		v := f.Views[member.ID]
		if stale := v.Open().Without(taken); len(stale) > 0 && !v.Self().Replica {
			found = append(found, f.closed(member.ID, stale))
		}
	}
	return found
}

// keepsModuleKeys reports whether m's keys in the slots of others stay where they are, because a module may depend on that.
// An interrupted migration leaves keys of only one other shard.
func (f finder) keepsModuleKeys(m nodesconf.Node) bool {
	owners := slices.DeleteFunc(slices.Clone(f.masters), func(o nodesconf.Node) bool {
		return f.shardOf(m.ID).Has(o.ID) || len(f.Holds[m.ID].Common(o.Slots)) == 0
	})
	return f.HasModules && len(owners) > 1 && f.choice.Keep != f.shardOf(m.ID).Number
}

// moduleKeys reports the keys that open leaves in place.
func (f finder) moduleKeys() (found []Finding) {
	for _, m := range f.masters {
		if f.keepsModuleKeys(m) {
			found = append(found, Finding{What: f.name(m.ID) + " has keys in slots of other shards, which a module may have stored there",
				Ways: []LossyFix{{fmt.Sprintf("--keep %d", f.shardOf(m.ID).Number),
					"any search index or other module data that needs these keys on one server, " +
						"because they move to the owners of their slots"}}})
		}
	}
	return found
}

func (f finder) closed(id string, slots fleet.Slots) Finding {
	return Finding{What: fmt.Sprintf("slots %s are open only on %s", slots.Brief(), f.name(id)), Repair: "closed the slots", Acts: []Act{{Deed: Close, Slots: slots, From: id}}}
}

// migrating returns the findings for slots that their owner marks as migrating. A migration is
// completed if the target shard's current master is importing or has keys. For duplicate keys, the
// owner's copy wins, since clients see it.
func (f finder) migrating(owner nodesconf.Node, to string, slots fleet.Slots) (found []Finding) {
	s := f.shardOf(to)
	target, answers := f.masterOf(to)
	if !answers && !slices.Contains(f.choice.GiveUp, s.Number) && !slices.Contains(f.choice.Forget, to) {
		fix := giveUp(s, "the keys in these slots that were already migrated")
		if s.Number == 0 {
			fix.Flag = "--forget " + f.name(to)
		}
		return []Finding{{What: fmt.Sprintf("slots %s were moving from %s to %s, which is not a reachable master of this cluster", slots.Brief(), f.name(owner.ID), f.name(to)), Ways: []LossyFix{fix}}}
	}
	begun := slots.Common(f.Holds[target.ID].With(f.Views[target.ID].Open()))
	if target.ID == owner.ID {
		begun = nil
	}
	if len(begun) > 0 {
		found = append(found, Finding{What: fmt.Sprintf("migration of slots %s from %s to %s was interrupted", begun.Brief(), f.name(owner.ID), f.name(target.ID)),
			Repair: "completed the migration", Acts: []Act{{Move, begun, owner.ID, target.ID}}})
	}
	if stale := slots.Without(begun); len(stale) > 0 {
		found = append(found, f.closed(owner.ID, stale))
	}
	return found
}
