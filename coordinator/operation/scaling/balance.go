package scaling

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Count returns the number of slots in moves.
func Count(moves []fleet.SlotMove) (n int) {
	for _, m := range moves {
		n += m.Slots.Count()
	}
	return n
}

// After returns the owners after the moves.
func (o Owners) After(moves []fleet.SlotMove) Owners {
	o = maps.Clone(o)
	for _, m := range moves {
		o[m.From] = o[m.From].Without(m.Slots)
		o[m.To] = o[m.To].With(m.Slots)
	}
	return o
}

func (o Owners) numbers() []int { return slices.Sorted(maps.Keys(o)) }

// To returns the moves that assign slots to shard.
func (o Owners) To(shard int, slots fleet.Slots) (moves []fleet.SlotMove) {
	for _, from := range o.numbers() {
		if own := o[from].Common(slots); from != shard && len(own) > 0 {
			moves = append(moves, fleet.SlotMove{Slots: own, From: from, To: shard})
		}
	}
	return moves
}

// Even returns the fewest moves that empty the leaving shards and spread the slots evenly over the
// rest.
func Even(l *fleet.Layout, owners Owners) []fleet.SlotMove {
	stay := slices.DeleteFunc(slices.Clone(l.Shards), func(s fleet.Shard) bool { return s.Leaves })
	slices.SortStableFunc(stay, func(a, b fleet.Shard) int { return owners[b.Number].Count() - owners[a.Number].Count() })
	share := map[int]int{}
	for i, s := range stay { // the fullest shards get the remainder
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

// Weights maps each slot to its cost, in an arbitrary unit.
type Weights map[int]float64

// Of returns the total weight of slots.
func (w Weights) Of(slots fleet.Slots) (sum float64) {
	for slot := range slots.All() {
		sum += w[slot]
	}
	return sum
}

const (
	// tolerance is the fraction of the mean by which shards may differ, to allow for measurement
	// noise.
	tolerance = 0.05
	// maxZeroRun is the longest run of zero-weight slots that is moved along to keep a range contiguous.
	maxZeroRun = 64
)

// Balance returns moves that roughly equalize the shards' weights, moving slots from the heaviest
// to the lightest while that helps.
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
			// If one slot outweighs the mean, the other shards cannot reach the mean and split
			// their difference instead.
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

// part selects slots of own, lowest first, whose total weight approximates amount.
func (w Weights) part(own fleet.Slots, amount float64) fleet.Slots {
	var ranges fleet.Slots
	from := -1 // no weighted slot was skipped since this one
	for slot := range own.All() {
		switch {
		case w[slot] > 0 && w[slot] < 2*amount:
			if from < 0 || slot-from > maxZeroRun {
				from = slot
			}
			ranges, from, amount = append(ranges, fleet.SlotRange{First: from, Last: slot}), slot, amount-w[slot]
		case w[slot] > 0:
			from = -1
		}
	}
	return ranges.With(nil).Common(own)
}
