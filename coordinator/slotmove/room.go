package slotmove

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	raiseLimits   = "raise proto-max-bulk-len and client-query-buffer-limit in the group's config, or make the key smaller"
	makeRoom      = "raise the group's maxmemory, delete keys, or move the slots to another shard"
	allowEviction = " (to accept evictions instead, run redfleet cluster scale, move or rebalance with --allow-eviction)"
)

const (
	// blockingRate is the size of the largest collection that may be migrated, for each second of node_timeout. The
	// target rebuilds it element by element, and neither master answers the cluster's pings meanwhile.
	blockingRate = 32 << 20
	// stringFactor is how many times larger a string may be, which is only copied.
	stringFactor = 3
	// evictionMargin is the part of maxmemory that stays free on a target that evicts. Sizes are estimates, and such a
	// target would not refuse the keys that are too many.
	evictionMargin = 20
)

// Room is what a target can take.
type Room struct {
	// Target is its name.
	Target string
	// Value is the size of the largest value.
	Value int64
	// NodeTimeout is how long a master may be silent before it is considered failed.
	NodeTimeout time.Duration
	// Free is the memory that is left, if it is Bounded. Beyond that it refuses keys, unless it Evicts others.
	Free            int64
	Bounded, Evicts bool
	// Backlog is by how much its replication backlog can still grow. That counts against maxmemory too.
	Backlog int64
}

// WithMemory returns the room of a target that has a maxmemory, which is none unless it is above 0.
func (r Room) WithMemory(maxmemory, used int64, policy string, mayEvict bool) Room {
	r.Free, r.Evicts = maxmemory-used, policy != "noeviction"
	r.Bounded = maxmemory > 0 && (!r.Evicts || !mayEvict)
	if r.Evicts {
		r.Free -= maxmemory / evictionMargin
	}
	return r
}

// Takes reports whether so many bytes can be moved, even if they are one key of any type.
func (r Room) Takes(bytes int64) bool {
	return bytes <= min(r.Value, r.Largest(false)) && r.Holds(bytes)
}

// Holds tells whether it has the memory for so many bytes.
func (r Room) Holds(bytes int64) bool { return !r.Bounded || bytes <= r.usable() }

// usable is how many bytes of keys fit. The backlog grows by as much as the keys take, until it is full.
func (r Room) usable() int64 { return max(r.Free-r.Backlog, r.Free/2) }

// Largest returns the size of the largest key that can be migrated without causing a failover.
func (r Room) Largest(isString bool) int64 {
	limit := int64(r.NodeTimeout.Seconds() * blockingRate)
	if isString {
		return limit * stringFactor
	}
	return limit
}

// Blocks returns an error for a key that would take so long to migrate that the masters are considered failed.
func (r Room) Blocks(key string, size int64, isString bool) error {
	limit := r.Largest(isString)
	if size <= limit {
		return nil
	}
	needed := time.Duration(float64(size)/float64(limit)*float64(r.NodeTimeout)).Truncate(time.Second) + time.Second
	return fmt.Errorf("%w: key %.100q in slot %d takes %d bytes, and migrating it could block both masters for longer than node_timeout (%s), "+
		"which would take the cluster down: split or delete the key, or raise cluster.node_timeout to %s for the move",
		ErrCannot, key, fleet.SlotOf(key), size, r.NodeTimeout, needed)
}

// Refuses says why keys of these sizes do not fit; nil where they do.
func (r Room) Refuses(slots fleet.Slots, sizes map[string]int64) error {
	return cmp.Or(r.RefusesValue(sizes), r.Lacks(slots, Sum(sizes)))
}

// RefusesValue returns an error if one of the keys is larger than a value may be.
func (r Room) RefusesValue(sizes map[string]int64) error {
	if key, size := LargestKey(sizes); size > r.Value {
		return fmt.Errorf("%w: key %.100q in slot %d takes %d bytes, and %s accepts %d at most: %s", ErrCannot, key, fleet.SlotOf(key), size, r.Target, r.Value, raiseLimits)
	}
	return nil
}

// Lacks returns an error if the target has no memory for slots whose keys take so many bytes.
func (r Room) Lacks(slots fleet.Slots, bytes int64) error {
	if bytes == 0 || r.Holds(bytes) {
		return nil
	}
	left := "left: " + makeRoom
	if r.Evicts {
		left = "left before it evicts keys: " + makeRoom + allowEviction
	}
	return fmt.Errorf("%w: slots %s take %d bytes, and %s has %d %s", ErrCannot, slots.Brief(), bytes, r.Target, max(r.usable(), 0), left)
}

// Sum adds up the sizes of keys.
func Sum(sizes map[string]int64) (sum int64) {
	for _, size := range sizes {
		sum += size
	}
	return sum
}

// LargestKey returns the largest of the keys, and of equal ones the first by name.
func LargestKey(sizes map[string]int64) (key string, size int64) {
	for k, s := range sizes {
		if cmp.Or(cmp.Compare(s, size), cmp.Compare(key, k)) == 1 {
			key, size = k, s
		}
	}
	return key, size
}

// Estimate returns the size of all keys, of which some were measured. The others count with the average of the measured
// ones, or with that of their server if it is less: one large key says nothing about them.
func Estimate(measuredBytes, measured, all, serverAverage int64) int64 {
	return measuredBytes + max(0, all-measured)*min(serverAverage, measuredBytes/max(1, measured))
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
