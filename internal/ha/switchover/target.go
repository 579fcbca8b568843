package switchover

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

// Target is a group as its goals describe it.
type Target struct {
	Fleet, Group string
	// Crash is set if a drill kills or isolates the master instead of switching over.
	Crash bool
	// MasterName is what the sentinels call the group.
	MasterName string
	// Open is set if the sentinels require no password.
	Open       bool
	Durability string
	DownAfter  time.Duration
	Servers    []fleet.Member
	Sentinels  []fleet.Member
	// Owner owns the group's roles. Synchronous is set if the agents promote the new master, and not Sentinel.
	Owner       roles.Owner
	Synchronous bool
	// SyncsWrites is set if each write waits for an fsync, during which the master answers nobody.
	SyncsWrites bool
	// Full is set if the master has reached maxmemory.
	Full bool
	// Unmoved lists the nodes whose adopted servers still run under their original units.
	Unmoved  []string
	NoReturn []NoReturn
	// Shard is set for a cluster. Servers then lists only that shard's servers.
	Shard Shard
}

// NoReturn is a node to which the master could not return once it has moved away.
type NoReturn struct{ Node, Why string }

// TargetOf builds a Target from the fleet's goals. It returns false unless the group has sentinels
// and a server that is assigned to run.
func TargetOf(state fleet.State, name, group string) (Target, bool) {
	for _, goal := range state.Goals {
		for _, g := range goal.Instances {
			if g.Group != group || g.Kind != fleet.KindRedis || g.Assigned != fleet.Running || g.Monitor == nil || len(g.Sentinels) == 0 {
				continue
			}
			t := Target{Fleet: name, Group: group, MasterName: g.Monitor.MasterName, Open: g.Monitor.Open,
				DownAfter: shortestDownAfter(state, g).Std(), Servers: g.Servers, Sentinels: g.Sentinels,
				Owner: roles.OwnerOf(&g, g.Site.Dormant()), Synchronous: g.Synchronous > 0,
				SyncsWrites: g.Config.SyncsWrites()}
			if state.Spec != nil {
				spec, _ := state.Spec.Spec.Group(group)
				t.Durability = string(spec.Durability)
			}
			for node, other := range state.Goals {
				if slices.ContainsFunc(other.Instances, func(i fleet.InstanceGoal) bool {
					return i.GroupID == g.GroupID && i.Kind == fleet.KindRedis && i.Adopted != nil && !i.Adopted.Moved
				}) {
					t.Unmoved = append(t.Unmoved, node)
				}
			}
			for _, m := range g.Servers {
				if why := state.NoReturn(group, m.Node); why != "" {
					t.NoReturn = append(t.NoReturn, NoReturn{Node: m.Node, Why: why})
				}
			}
			return t, true
		}
	}
	return Target{}, false
}

// Majority returns the size of a majority of the group's sentinels.
func (t Target) Majority() int { return fleet.Majority(len(t.Sentinels)) }

// SentinelPassword returns the given group password, or "" if the sentinels require none.
func (t Target) SentinelPassword(group string) string {
	if t.Open {
		return ""
	}
	return group
}

// NodeOf returns the node of a server, or "" if the address is not in the group.
func (t Target) NodeOf(server fleet.Addr) string { return fleet.NodeAt(t.Servers, server) }

// shortestDownAfter returns the shortest current or pending down-after among the group's sentinels. Writes
// must not be paused long enough for any sentinel to consider the master down.
func shortestDownAfter(state fleet.State, g fleet.InstanceGoal) fleet.Duration {
	least := g.Monitor.DownAfter
	for _, m := range g.Sentinels {
		report := state.Reports[m.Node].Report
		if inst := report.Instance(fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)); inst != nil && inst.Sentinel != nil {
			least = min(least, cmp.Or(inst.Sentinel.DownAfter, least))
		}
	}
	return least
}
