// Package health is how a topology looks at a group: what its nodes report, weighed against
// each other by coordinator/assess, and the checks that it makes of that.
package health

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Group is a group as it is now.
type Group struct {
	Spec fleet.GroupSpec
	// Servers and Sentinels are all that the spec asks for, in its order.
	Servers, Sentinels []*Instance
	// Shared are sentinels that watch an adopted group beside its own.
	Shared []fleet.Member
	// Master is the one server that takes the group's writes; nil where there is none, or
	// several.
	Master *Instance
	// Quorum is nil for a group without sentinels.
	Quorum *fleet.QuorumStatus
	// Shards are a cluster's, and Moving says that an operation moves slots between them.
	Shards []Shard
	Moving bool
	// Changing is set while a report is so new that others may not show the same change yet.
	Changing bool
}

// Shard is a shard as it is now. Servers are in the order of its seats.
type Shard struct {
	fleet.Shard
	Servers []*Instance
	// Master is nil where none runs.
	Master *Instance
}

// Instance is a server or a sentinel of the group.
type Instance struct {
	Node string
	Addr fleet.Addr
	// ID is that which a sentinel, or an instance of a cluster, is to have.
	ID string
	// Machine is the node's machine-id.
	Machine string
	Zone    string
	// Up: it runs. Then Report has the part of its kind; else it is nil where the node
	// tells nothing of it.
	Up     bool
	Report *fleet.InstanceReport
}

// Live gives the instances of a list that are up.
func Live(list []*Instance) []*Instance {
	var out []*Instance
	for _, i := range list {
		if i.Up {
			out = append(out, i)
		}
	}
	return out
}

// At finds the instance with an address in a list; nil when none has it.
func At(list []*Instance, addr fleet.Addr) *Instance {
	for _, i := range list {
		if i.Addr == addr && addr.Host != "" {
			return i
		}
	}
	return nil
}

// NameAt is how a sentence calls an address: by its node where it has one.
func NameAt(list []*Instance, addr fleet.Addr) string {
	if i := At(list, addr); i != nil {
		return i.Node
	}
	if addr == (fleet.Addr{}) {
		return "nobody"
	}
	return addr.String()
}

// Check is one check of `redfleet verify`.
type Check struct {
	Name string
	// Needs is the kind of instance of which one at least must be up: a check that finds
	// nothing to look at has shown nothing.
	Needs fleet.Kind
	// Look judges only instances that are up, so that one that is down is named once. It is
	// nil for a check that other topologies have too: coordinator/assess makes those.
	Look func(Group, *Finding)
}

// Finding collects what one check sees.
type Finding struct {
	// Seen is said when nothing is bad, Want always.
	Seen, Want string
	Bad        []string
	// Rests are the instances on whose reports the check rests.
	Rests []*Instance
}

// Rest notes that the check rests on these instances' reports.
func (f *Finding) Rest(on ...*Instance) { f.Rests = append(f.Rests, on...) }

// Fail adds one thing that is not as it should be.
func (f *Finding) Fail(parts ...string) { f.Bad = append(f.Bad, strings.Join(parts, " ")) }

// Name is how people call an instance of a cluster, as in n1:6380.
func (i *Instance) Name() string { return fleet.Seat{Node: i.Node, Port: i.Addr.Port}.Name() }
