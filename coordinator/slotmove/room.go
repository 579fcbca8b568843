package slotmove

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ErrCannot begins each error that no retry mends.
var ErrCannot = errors.New("cannot be moved")

const (
	raiseLimits = "raise proto-max-bulk-len and client-query-buffer-limit in the group's config, or make the key smaller"
	makeRoom    = "raise the group's maxmemory, delete keys, or move the slots to another shard"
)

// Room is what a target can take.
type Room struct {
	// Target is its name.
	Target string
	// Value is the size of the largest value.
	Value int64
	// Free is the memory that is left, where it is Bounded: it has a limit and evicts nothing.
	Free    int64
	Bounded bool
}

// Takes tells whether so many bytes fit, be they one key.
func (r Room) Takes(bytes int64) bool { return bytes <= r.Value && r.Holds(bytes) }

// Holds tells whether it has the memory for so many bytes.
func (r Room) Holds(bytes int64) bool { return !r.Bounded || bytes <= r.Free }

// Refuses says why keys of these sizes do not fit; nil where they do.
func (r Room) Refuses(slots fleet.Slots, sizes map[string]int64) error {
	var sum int64
	for key, size := range sizes {
		if sum += size; size > r.Value {
			return fmt.Errorf("%w: key %.100q in slot %d takes %d bytes, and %s accepts %d at most: %s", ErrCannot, key, fleet.SlotOf(key), size, r.Target, r.Value, raiseLimits)
		}
	}
	if sum > 0 && !r.Holds(sum) {
		return fmt.Errorf("%w: slots %s take %d bytes, and %s has %d left: %s", ErrCannot, slots.Brief(), sum, r.Target, max(r.Free, 0), makeRoom)
	}
	return nil
}

// Refused is what a failure to send keys of one slot means: itself, where a retry may mend it.
func (r Room) Refused(keys []string, err error) error {
	for _, known := range [][3]string{
		{"error: OOM", "is out of memory", makeRoom},
		{"Protocol error", "accepts no value as large as one of its keys", raiseLimits},
		{"payload version", "has an older engine, which cannot read its keys", "bring all nodes to one version of the engine"},
		{"Bad data format", "cannot read one of its keys", "give all nodes the same engine and modules"},
	} {
		if strings.Contains(err.Error(), known[0]) {
			return fmt.Errorf("%w: slot %d (key %.100q and others): %s %s: %s", ErrCannot, fleet.SlotOf(keys[0]), keys[0], r.Target, known[1], known[2])
		}
	}
	return err
}

// Sort parts open slots after a failure, by the keys that each side has of them. Those that both have keys of stay open:
// clients reach all of their keys only so.
func Sort(slots fleet.Slots, source, target map[int]int64) (on, back, split fleet.Slots) {
	for slot := range slots.All() {
		switch one := fleet.SlotsOf(slot); {
		case source[slot] == 0:
			on = on.With(one)
		case target[slot] == 0:
			back = back.With(one)
		default:
			split = split.With(one)
		}
	}
	return on, back, split
}
