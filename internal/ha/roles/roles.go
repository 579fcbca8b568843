// Package roles decides which mechanisms may change the roles of a group's servers. The roles have one owner at a
// time, and every role change passes through [Owner.Guard], which a test in e2e/arch enforces.
package roles

import (
	"context"
	"errors"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Owner is what decides a group's master. The zero value allows no mechanism.
type Owner uint8

// The owners.
const (
	Election  Owner = 1 << iota // the coordinator's choice, until the group first serves
	Sentinel                    // a majority of the sentinels
	InSyncSet                   // the record of a synchronous group
	Cluster                     // the votes of a cluster's masters
	Standby                     // the other site, whose data this one replicates or awaits
	Fixed                       // in the replication topology, the first master stays
)

// OwnerOf returns the owner of the roles in an instance's group. detached is set if the instance's site is or just was
// dormant, which its agent can learn before the goal shows it.
func OwnerOf(g *fleet.InstanceGoal, detached bool) Owner {
	switch {
	case g.Synchronous > 0: // even a detached server votes, or the set could lack a majority
		return InSyncSet
	case detached:
		return Standby
	case g.Cluster != nil:
		return Cluster
	case g.Seed != nil:
		return Election
	case g.Monitor != nil:
		return Sentinel
	}
	return Fixed
}

// Mechanism is a way to change roles. Its value is the set of owners under which it may act.
type Mechanism uint8

// The mechanisms. A test compares them with the table in docs/internals/failover.md, which describes each.
const (
	Fence            = Mechanism(Election | Sentinel | Cluster | Fixed)
	SentinelFailover = Mechanism(Election | Sentinel)
	NewestCopy       = Mechanism(Election | Sentinel | Cluster)
	Evidence         = Mechanism(Sentinel)
	LostNode         = Mechanism(Sentinel)
	FailoverRepair   = Mechanism(Election | Sentinel)
	Realignment      = Mechanism(Election | Sentinel)
	Switchover       = Mechanism(Election | Sentinel | InSyncSet | Cluster)
	Takeover         = Mechanism(InSyncSet)
	Handback         = Mechanism(Election | Sentinel)
	ClusterRepair    = Mechanism(Cluster)
	SiteChange       = ^Mechanism(0) // a higher site epoch overrides any owner
	AddressChange    = ^Mechanism(0) // it keeps the master
)

// Allows reports whether a mechanism may act under the owner.
func (o Owner) Allows(m Mechanism) bool { return m&Mechanism(o) != 0 }

// ErrRefused means that the owner does not allow a mechanism.
var ErrRefused = errors.New("refused, because another mechanism now assigns the group's roles")

// Guard returns change if the owner allows its mechanism, and otherwise a function that returns ErrRefused.
func (o Owner) Guard(m Mechanism, change func(context.Context) error) func(context.Context) error {
	if !o.Allows(m) {
		return func(context.Context) error { return ErrRefused }
	}
	return change
}
