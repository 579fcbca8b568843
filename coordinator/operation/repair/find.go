package repair

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

// Seen is what the instances that answer say now, by their ids.
type Seen struct {
	Layout *fleet.Layout
	Views  map[string]nodesconf.View
	// Holds are the slots of which a master has keys, Twice those of which two masters have the same key.
	Holds map[string]fleet.Slots
	Twice fleet.Slots
	// Copies are what the replicas have.
	Copies map[string]Copy
}

// Copy is how much a replica has.
type Copy struct{ Keys, Offset int64 }

// Finding is one thing that is wrong. It has acts, or ways of which an operator has to choose one, or neither: then only
// time or a machine that comes back mends it.
type Finding struct {
	What string `json:"what"`
	// Mend says what the acts do.
	Mend string `json:"mend,omitempty"`
	Ways []Way  `json:"ways,omitempty"`
	Acts []Act  `json:"-"`
}

// Way is a way out that can lose data.
type Way struct {
	// Flag chooses it, as in --keep 2.
	Flag  string `json:"flag"`
	Loses string `json:"loses"`
}

// Deed is what an act does.
type Deed int

// The deeds.
const (
	// Move gives Slots to To, with the keys that From has of them. Of a key that both have, From's counts while it claims the slot.
	Move Deed = iota
	// Close ends From's marks on Slots.
	Close
	// Assign has To claim Slots under the highest epoch, and tells all masters.
	Assign
	// Drop deletes those keys of Slots on From that To has too.
	Drop
	// Promote makes To the master without an election, and gives it Slots, which it does not know to be its shard's.
	Promote
	// Retire has all forget From.
	Retire
)

// Act is one change on live servers.
type Act struct {
	Deed     Deed
	Slots    fleet.Slots
	From, To string
}

// finder has what Find goes by.
type finder struct {
	Seen
	choice fleet.RepairChoice
	// masters answer, in the layout's order; claimed are the slots that they say are their own.
	masters []nodesconf.Node
	claimed fleet.Slots
}

// Find says what is wrong, and what is done about it. Each stage rests on those before it, so that whoever has done the
// acts has to look and ask again.
func Find(seen Seen, choice fleet.RepairChoice) []Finding {
	if len(seen.Views) == 0 {
		return []Finding{{What: "no instance answers the coordinator"}}
	}
	f := finder{Seen: seen, choice: choice, masters: Masters(seen.Layout, seen.Views)}
	for _, m := range f.masters {
		f.claimed = f.claimed.With(m.Slots)
	}
	for _, stage := range []func() []Finding{f.absent, f.contested, f.unowned} {
		if found := stage(); len(found) > 0 {
			return found
		}
	}
	for _, stage := range []func() []Finding{f.open, f.split, f.disagreed} {
		if found := stage(); len(found) > 0 {
			return append(found, f.strangers()...)
		}
	}
	return f.strangers()
}

// Masters are the instances that claim slots, and of a shard without one all masters.
func Masters(l *fleet.Layout, views map[string]nodesconf.View) (masters []nodesconf.Node) {
	for _, s := range l.Shards {
		var owners, others []nodesconf.Node
		for _, seat := range s.Seats {
			switch v, answers := views[seat.ID]; {
			case len(v.Self().Slots) > 0:
				owners = append(owners, v.Self())
			case answers && !v.Self().Replica:
				others = append(others, v.Self())
			}
		}
		if owners == nil {
			owners = others
		}
		masters = append(masters, owners...)
	}
	return masters
}

// masterOf is that of an instance's shard, and the instance itself where it is one; false where none answers.
func (f finder) masterOf(id string) (master nodesconf.Node, found bool) {
	for _, m := range f.masters {
		if m.ID == id || !found && f.shardOf(id).Has(m.ID) {
			master, found = m, true
		}
	}
	return master, found
}

func (f finder) shardOf(id string) fleet.Shard {
	_, s, _ := f.Layout.Seat(id)
	return s
}

// name is how people call an instance: by its seat, or by the beginning of its id.
func (f finder) name(id string) string {
	if seat, _, seated := f.Layout.Seat(id); seated {
		return seat.Name()
	}
	return id[:min(8, len(id))]
}

// others is what is said of instances that do not answer, or have no seat, in an order that is always the same.
func (f finder) others() (nodes []nodesconf.Node) {
	for _, id := range slices.Sorted(maps.Keys(f.Views)) {
		for _, n := range f.Views[id].Nodes {
			if _, answers := f.Views[n.ID]; !answers && !n.Handshake {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}
