package scaling

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Count is how many slots move.
func Count(moves []fleet.SlotMove) (n int) {
	for _, m := range moves {
		n += m.Slots.Count()
	}
	return n
}

// After are the owners once slots have moved.
func (o Owners) After(moves []fleet.SlotMove) Owners {
	o = maps.Clone(o)
	for _, m := range moves {
		o[m.From] = o[m.From].Without(m.Slots)
		o[m.To] = o[m.To].With(m.Slots)
	}
	return o
}

func (o Owners) numbers() []int { return slices.Sorted(maps.Keys(o)) }

// To are the moves that bring some slots to one shard.
func (o Owners) To(shard int, slots fleet.Slots) (moves []fleet.SlotMove) {
	for _, from := range o.numbers() {
		if own := o[from].Common(slots); from != shard && len(own) > 0 {
			moves = append(moves, fleet.SlotMove{Slots: own, From: from, To: shard})
		}
	}
	return moves
}

// Even are the fewest moves after which the shards that stay have as many slots as each other, and those that leave none.
func Even(l *fleet.Layout, owners Owners) []fleet.SlotMove {
	stay := slices.DeleteFunc(slices.Clone(l.Shards), func(s fleet.Shard) bool { return s.Leaves })
	slices.SortStableFunc(stay, func(a, b fleet.Shard) int { return owners[b.Number].Count() - owners[a.Number].Count() })
	share := map[int]int{}
	for i, s := range stay { // the fullest get what is left over
		share[s.Number] = (fleet.SlotCount + len(stay) - 1 - i) / len(stay)
	}
	moves := []fleet.SlotMove{}
	for _, from := range l.Shards {
		for _, to := range l.Shards {
			if n := min(owners[from.Number].Count()-share[from.Number], share[to.Number]-owners[to.Number].Count()); n > 0 {
				m := fleet.SlotMove{Slots: owners[from.Number].Lowest(n), From: from.Number, To: to.Number}
				moves, owners = append(moves, m), owners.After([]fleet.SlotMove{m})
			}
		}
	}
	return moves
}

// Weights are what each slot costs its shard, in any one unit.
type Weights map[int]float64

// Of is the weight of some slots.
func (w Weights) Of(slots fleet.Slots) (sum float64) {
	for slot := range slots.All() {
		sum += w[slot]
	}
	return sum
}

const (
	// tolerance is the share of the mean by which shards may differ before anything moves: measurements vary.
	tolerance = 0.05
	// gap is how many slots without weight move along between two that have some, so that ranges stay whole.
	gap = 64
)

// Balance are the moves after which the shards weigh about the same. The heaviest gives to the lightest, as long as that helps.
func (o Owners) Balance(w Weights) (moves []fleet.SlotMove) {
	mean, was := w.Of(fleet.AllSlots())/float64(len(o)), o
	for range 2 * len(o) {
		weight := map[int]float64{}
		for number, own := range o {
			weight[number] = w.Of(own)
		}
		order := o.numbers()
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(weight[b], weight[a]) })
		to := order[len(order)-1]
		for _, from := range order {
			if weight[from]-weight[to] <= mean*tolerance {
				break
			}
			// Where one slot outweighs the mean the others cannot reach it, and meet halfway.
			amount := (weight[from] - weight[to]) / 2
			if over := weight[from] - mean; over > mean*tolerance/2 {
				amount = min(over, mean-weight[to])
			}
			if part := w.part(o[from], amount); len(part) > 0 {
				o = o.After([]fleet.SlotMove{{Slots: part, From: from, To: to}})
				break
			}
		}
	}
	for _, to := range o.numbers() {
		moves = append(moves, was.To(to, o[to])...)
	}
	return moves
}

// part are slots that come as near to a weight as they can, from the lowest on.
func (w Weights) part(own fleet.Slots, amount float64) fleet.Slots {
	var ranges fleet.Slots
	from := -1 // since this slot none with a weight was passed over
	for slot := range own.All() {
		switch {
		case w[slot] > 0 && w[slot] < 2*amount:
			if from < 0 || slot-from > gap {
				from = slot
			}
			ranges, from, amount = append(ranges, fleet.SlotRange{First: from, Last: slot}), slot, amount-w[slot]
		case w[slot] > 0:
			from = -1
		}
	}
	return ranges.With(nil).Common(own)
}
