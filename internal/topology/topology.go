// Package topology is what differs between the ways in which the instances of a group work
// together. Each way has a package of its own below this one; the rest of the code speaks to
// a Topology and does not ask which one it is.
//
// All of it is pure: it judges what others have seen.
package topology

import (
	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

// Topology is one way in which the instances of a group work together.
type Topology interface {
	// Parts are the instances that a spec asks for, the servers first.
	Parts(fleet.GroupSpec) []fleet.Part
	// Voters are the nodes whose majority decides who is master; where nobody fails over,
	// those of the servers.
	Voters(fleet.GroupSpec) []string
	// FailsOver: when the master is gone another server takes its place by itself.
	FailsOver() bool

	// Goal adds to a goal what the topology needs. Every instance of the group gets it; all
	// servers and sentinels stand in it by node and address.
	Goal(*fleet.InstanceGoal, fleet.GroupSpec, fleet.Group)
	// AsMade puts into a spec what a goal says of the topology: Goal the other way round.
	AsMade(fleet.GroupSpec, fleet.InstanceGoal) fleet.GroupSpec
	// WithMembers puts the members of a group that was changed into its spec.
	WithMembers(fleet.GroupSpec, fleet.Membership) fleet.GroupSpec

	// Rules say who may start as what.
	fence.Rules

	// Checks are those that hold, in their order: out of the ones that a master with
	// replicas has, and the topology's own.
	Checks(common []health.Check) []health.Check
}

// Judge is a topology that says itself how a group is that served once. For any other that
// is judged by its one master.
type Judge interface {
	// Verdict gets the checks that count and do not hold.
	Verdict(health.Group, []fleet.Check) (state fleet.GroupState, reason string)
}
