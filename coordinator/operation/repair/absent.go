package repair

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// absent finds slots whose owner is unreachable or not a member. A reachable master's claim counts
// only if no claim with a higher epoch is known.
func (f finder) absent() (found []Finding) {
	owned := map[string]fleet.Slots{}
	for _, n := range f.others() {
		slots := n.Slots
		for _, m := range f.masters {
			if m.Epoch >= n.Epoch {
				slots = slots.Without(m.Slots)
			}
		}
		if len(slots) > 0 {
			owned[n.ID] = owned[n.ID].With(slots)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(owned)) {
		found = append(found, f.absentOwner(id, owned[id]))
	}
	slices.SortFunc(found, func(a, b Finding) int { return cmp.Compare(a.What, b.What) })
	return found
}

// absentOwner returns the finding for one absent owner.
func (f finder) absentOwner(id string, slots fleet.Slots) Finding {
	s := f.shardOf(id)
	if s.Number == 0 {
		out := Finding{What: fmt.Sprintf("%s is not a member of this cluster but owns slots %s", f.name(id), slots.Brief())}
		if slices.Contains(f.choice.Forget, id) {
			return f.giveAway(out, slots)
		}
		out.Ways = []LossyFix{{"--forget " + f.name(id), "all keys in these slots, which are reassigned empty to the other masters; to keep " +
			"the keys, move the slots to a shard manually"}}
		return out
	}
	if out, found := f.loading(s); found {
		return out
	}
	out := Finding{What: fmt.Sprintf("shard %d: master %s (slots %s) is not responding", s.Number, f.name(id), slots.Brief())}
	if slices.ContainsFunc(f.others(), func(n nodesconf.Node) bool { return n.ID == id && !n.Failing }) {
		out.What += " to the coordinator, but not all instances consider it failed: try again after the node timeout"
		return out
	}
	successors := f.successors(id)
	// A replica promoted before it learned of these slots still has their keys.
	if next, _ := f.masterOf(id); len(successors) == 0 && len(f.Holds[next.ID].Common(slots)) > 0 {
		out.Repair = "the slots were assigned to " + f.name(next.ID) + ", which has replaced it and has their keys"
		out.Acts = []Act{{Deed: Assign, Slots: slots, To: next.ID}}
		return out
	}
	if out = f.promote(out, id, slots, successors); len(out.Ways)+len(out.Acts) > 0 {
		return out
	}
	if slices.Contains(f.choice.GiveUp, s.Number) {
		return f.giveAway(out, slots)
	}
	if len(successors) == 0 {
		out.What += ", and neither are its replicas"
	}
	out.Ways = []LossyFix{giveUp(s, "all keys in these slots, which are reassigned empty to the other masters")}
	return out
}

func giveUp(s fleet.Shard, loses string) LossyFix {
	return LossyFix{fmt.Sprintf("--give-up %d", s.Number), loses}
}

func (f finder) giveAway(out Finding, slots fleet.Slots) Finding {
	if len(f.claimed) == 0 {
		out.What += "; no master with slots is left to take them"
		return out
	}
	return f.assign(out, slots)
}

// successors returns a master's reachable replicas, highest offset first.
func (f finder) successors(master string) (ids []string) {
	for _, member := range f.shardOf(master).Members {
		if f.Views[member.ID].Self().Follows == master {
			ids = append(ids, member.ID)
		}
	}
	slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(f.Copies[b].Offset, f.Copies[a].Offset) })
	return ids
}

// promote adds the possible or chosen promotions to out. It excludes replicas that would reclaim
// slots from another master, which would then delete their keys.
func (f finder) promote(out Finding, master string, slots fleet.Slots, successors []string) Finding {
	for _, id := range successors {
		expected, _ := f.Views[id].Node(master)
		if moved := expected.Slots.Common(f.claimed); len(moved) > 0 {
			out.What += fmt.Sprintf("; %s cannot be promoted: it would claim slots %s, which have moved", f.name(id), moved.Brief())
			continue
		}
		if id == f.choice.Elect && f.mayStand(id, slots.Without(expected.Slots)) {
			out.Ways, out.Acts = nil, []Act{{Deed: Elect, To: id}}
			out.Repair = f.name(id) + " was elected after promote_after, without any writes that only " + f.name(master) + " has"
			return out
		}
		if slices.Contains(f.choice.Promote, id) {
			out.Ways, out.Repair = nil, f.name(id)+" was promoted without an election"
			out.Acts = []Act{{Deed: Promote, Slots: slots.Without(expected.Slots), To: id}}
			return out
		}
		loses := fmt.Sprintf("the writes that it has not received (keys on this replica: %d), and any that %s accepts if it is still running",
			f.Copies[id].Keys, f.name(master))
		if f.Copies[id].Keys == 0 {
			loses = "every key of these slots, because this replica is empty"
		}
		if behind := f.Copies[successors[0]].Offset - f.Copies[id].Offset; behind > 0 {
			loses += fmt.Sprintf("; it is %d bytes behind %s", behind, f.name(successors[0]))
		}
		out.Ways = append(out.Ways, LossyFix{"--promote " + f.name(id), loses})
	}
	return out
}

// mayStand repeats on the live servers the checks that let a replica take over after promote_after. unknown are its
// master's slots that it has not heard of.
func (f finder) mayStand(id string, unknown fleet.Slots) bool {
	for _, v := range f.Views {
		if len(v.Open()) > 0 {
			return false
		}
	}
	return f.Copies[id].Keys > 0 && len(unknown) == 0
}

// nonMembers finds reachable non-members, which the agents do not remove.
func (f finder) nonMembers() (found []Finding) {
	seen := map[string]bool{}
	for _, n := range f.others() {
		if f.shardOf(n.ID).Number != 0 || n.Failing || n.NoAddr || slices.Contains(f.Layout.Retired, n.ID) || seen[n.ID] {
			continue
		}
		seen[n.ID] = true
		out := Finding{What: fmt.Sprintf("%s at %s is reachable but is not a member of this cluster", f.name(n.ID), n.Addr)}
		if slices.Contains(f.choice.Forget, n.ID) {
			out.Repair, out.Acts = "removed it from all node tables", []Act{{Deed: Retire, From: n.ID}}
		} else {
			out.Ways = []LossyFix{{"--forget " + f.name(n.ID), "no served keys; the instance keeps running but is no longer advertised to clients"}}
		}
		found = append(found, out)
	}
	return found
}
