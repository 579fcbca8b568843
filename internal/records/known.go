package records

import (
	"bytes"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Known keeps the records of a fleet as they were read last. In a large fleet
// most are the same at the next look, and reading them took most of its time. Whoever gets
// a world changes none of its records.
type Known struct {
	// only, where set, is the one group whose part of the spec was read.
	only    string
	spec    kept[fleet.SpecRecord]
	index   kept[specIndex]
	groups  kept[fleet.Group]
	goals   kept[fleet.Goal]
	reports kept[fleet.Report]
}

func (k *Known) begin() {
	k.spec.begin()
	k.index.begin()
	k.groups.begin()
	k.goals.begin()
	k.reports.begin()
}

// kept are the records of one kind, by key; before are those of the look before.
type kept[T any] struct{ before, now map[string]decoded[T] }

type decoded[T any] struct {
	value  []byte
	record T
	err    error
}

// begin forgets what the last look did not have any more.
func (k *kept[T]) begin() { k.before, k.now = k.now, make(map[string]decoded[T], len(k.now)) }

func (k *kept[T]) read(e consul.Entry) (T, error) {
	d, found := k.before[e.Key]
	if !found || !bytes.Equal(d.value, e.Value) {
		d = decoded[T]{value: e.Value}
		d.record, d.err = Decode[T](e.Key, e.Value)
	}
	k.now[e.Key] = d
	return d.record, d.err
}
