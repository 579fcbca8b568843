package repair

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// Seen is the live state of the reachable instances, keyed by node ID.
type Seen struct {
	Layout *fleet.Layout
	Views  map[string]nodesconf.View
	// Holds lists the slots in which each master has keys, and Twice those with a key on two
	// masters.
	Holds map[string]fleet.Slots
	Twice fleet.Slots
	// Copies describes the replicas' data.
	Copies map[string]Copy
	// Loading lists the instances that are loading their data. They have no view.
	Loading []string
	// HasModules is set if the servers load modules.
	HasModules bool
}

// Copy is a replica's key count and replication offset.
type Copy struct{ Keys, Offset int64 }

// Finding is a fault, with either Acts that fix it or Ways for an operator to choose from. With
// neither, it clears only with time or when a node returns.
type Finding struct {
	What string `json:"what"`
	// Repair describes the repair. Acts implements it. What describes the problem. Ways lists the operator's options.
	Repair string     `json:"mend,omitempty"`
	Ways   []LossyFix `json:"ways,omitempty"`
	Acts   []Act      `json:"-"`
}

// LossyFix is a fix that can lose data.
type LossyFix struct {
	// Flag selects the fix, as in `--keep 2`. Loses describes the data that it loses.
	Flag  string `json:"flag"`
	Loses string `json:"loses"`
}

// Deed is the type of an Act.
type Deed int

// The types of Act.
const (
	// Move migrates Slots from From to To. For duplicate keys, From wins while it claims the slot.
	Move Deed = iota
	// Close clears From's migrating or importing state for Slots.
	Close
	// Assign assigns Slots to To with the highest epoch and updates all masters.
	Assign
	// Drop deletes From's keys in Slots that also exist on To.
	Drop
	// Promote makes To the master without an election. Slots are those of its shard that it does
	// not know about.
	Promote
	// Retire makes all instances forget From.
	Retire
	// Elect makes To the master with the votes of the other masters.
	Elect
)

// Act is one change on live servers.
type Act struct {
	Deed     Deed
	Slots    fleet.Slots
	From, To string
}

// finder holds the input of Find.
type finder struct {
	Seen
	choice fleet.RepairChoice
	// masters are the reachable masters in layout order, and claimed their slots.
	masters []nodesconf.Node
	claimed fleet.Slots
}

// Find returns the cluster's faults and their fixes. It stops at the first stage with findings,
// since later stages depend on it, so call it again with fresh state after applying the acts.
func Find(seen Seen, choice fleet.RepairChoice) []Finding {
	if len(seen.Views) == 0 && len(seen.Loading) > 0 {
		return []Finding{{What: "the servers are loading their data: wait until they have finished"}}
	}
	if len(seen.Views) == 0 {
		return []Finding{{What: "the coordinator cannot reach any instance"}}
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
			return slices.Concat(found, f.nonMembers(), f.moduleKeys())
		}
	}
	return append(f.nonMembers(), f.moduleKeys()...)
}

// Masters returns each shard's slot owners or, if it has none, all its masters.
func Masters(l *fleet.Layout, views map[string]nodesconf.View) (masters []nodesconf.Node) {
	for _, s := range l.Shards {
		var owners, others []nodesconf.Node
		for _, member := range s.Members {
			switch v, answers := views[member.ID]; {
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

// masterOf returns a reachable master of id's shard, preferring id itself.
func (f finder) masterOf(id string) (master nodesconf.Node, found bool) {
	for _, m := range f.masters {
		if m.ID == id || !found && f.shardOf(id).Has(m.ID) {
			master, found = m, true
		}
	}
	return master, found
}

func (f finder) shardOf(id string) fleet.Shard {
	_, s, _ := f.Layout.Member(id)
	return s
}

// loading returns the finding for a shard without a master if one of its servers is loading. Every repair would
// discard that data.
func (f finder) loading(s fleet.Shard) (_ Finding, found bool) {
	i := slices.IndexFunc(f.Loading, s.Has)
	if i < 0 {
		return Finding{}, false
	}
	return Finding{What: fmt.Sprintf("shard %d: %s is loading its data, which a repair would discard: "+
		"wait until it has finished", s.Number, f.name(f.Loading[i]))}, true
}

// name returns a member's display name, or a non-member's ID prefix.
func (f finder) name(id string) string {
	if member, _, isMember := f.Layout.Member(id); isMember {
		return member.Name()
	}
	return id[:min(8, len(id))]
}

// others returns the views' entries for unreachable instances and non-members, in a stable order.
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

// split finds a shard with two masters that own different slots. A failover leaves that state if the replica had not
// heard of the slots that its master received last. Redis never resolves it, because a master only becomes a replica
// when it loses all its slots.
//
// The master with fewer slots gives them to the other, so an interrupted repair continues in the same direction. Its
// keys replace the outdated copies on the other master. Its agent then makes it a replica.
func (f finder) split() []Finding {
	for i, from := range f.masters {
		for _, to := range f.masters[:i] {
			shard := f.shardOf(from.ID)
			if !shard.Has(to.ID) || len(from.Slots) == 0 {
				continue
			}
			if from.Slots.Count() > to.Slots.Count() {
				from, to = to, from
			}
			return []Finding{{
				What:   fmt.Sprintf("shard %d has a second master, %s, with slots %s", shard.Number, f.name(from.ID), from.Slots.Brief()),
				Repair: "the slots were moved to " + f.name(to.ID),
				Acts:   []Act{{Move, from.Slots, from.ID, to.ID}},
			}}
		}
	}
	return nil
}
