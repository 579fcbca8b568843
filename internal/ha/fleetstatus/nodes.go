package fleetstatus

import (
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// Nodes is the output of `nodes -o json`.
type Nodes struct {
	Fleet string `json:"fleet"`
	Nodes []Node `json:"nodes"`
}

// Node is a node that has a report or appears in the spec.
type Node struct {
	// Name, Address, Zone and Labels are from agent.toml. On Kubernetes, Zone is that of the pod's node.
	Name    string `json:"name"`
	Address string `json:"address"`
	Zone    string `json:"zone"`
	// OK is set if the agent is alive and follows its goal. Otherwise Problem explains why not.
	OK      bool              `json:"ok"`
	Problem string            `json:"problem"`
	Labels  map[string]string `json:"labels,omitempty"`
	// Engines lists the default engines, then additional versions.
	Engines   []fleet.EngineReport `json:"engines"`
	Instances []Instance           `json:"instances"`
	// Stale is true while the agent is offline. Its last report then supplies Instances, except those removed since.
	Stale bool `json:"stale,omitempty"`
	// OfflineSince is when a stale node was first missed. If no event has that, it is the time of its last report.
	OfflineSince time.Time `json:"offline_since,omitzero"`
	// Drained is set while the node is drained.
	Drained *fleet.Drain `json:"drained,omitempty"`
}

// Instance is an instance as last reported by its agent. Role is set only for servers.
type Instance struct {
	ID    fleet.InstanceID    `json:"id"`
	Group string              `json:"group"`
	Kind  fleet.Kind          `json:"kind"`
	State fleet.InstanceState `json:"state"`
	Role  fleet.Role          `json:"role,omitempty"`
	// Removed is true if the instance has left its group and only its files remain.
	Removed bool `json:"removed,omitempty"`
}

// NewNodes lists the nodes of a fleet by name. An offline node cannot report that it was removed, so the goals decide:
// instances that were removed are left out, and so is a node that was removed from all its groups.
func NewNodes(name string, state fleet.State) Nodes {
	out := Nodes{Fleet: name, Nodes: []Node{}}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(state.Reports)), func(node string) bool {
		goals := state.Goals[node].Instances
		return !health.IsOnline(state, node) && len(goals) > 0 && !slices.ContainsFunc(goals, func(g fleet.InstanceGoal) bool { return g.Assigned != fleet.Held })
	})
	if state.Spec != nil {
		for _, g := range state.Spec.Spec.WithDefaults().Groups {
			names = append(names, g.AllNodes()...)
		}
	}
	slices.Sort(names)
	for _, node := range slices.Compact(names) {
		r := state.Reports[node]
		n := Node{
			Name: node, Address: r.Report.Address, Zone: state.ZoneOf(node), Labels: r.Report.Labels,
			Problem: problemOf(state, node), Engines: append(append([]fleet.EngineReport{}, r.Report.Engines...), r.Report.OtherEngines...),
			Instances: []Instance{},
		}
		n.OK, n.Stale, n.Drained = n.Problem == "", !health.IsOnline(state, node), state.Goals[node].Drained
		for _, i := range r.Report.Instances {
			removed := func(g fleet.InstanceGoal) bool { return g.ID == i.ID && g.Assigned == fleet.Held }
			if n.Stale && slices.ContainsFunc(state.Goals[node].Instances, removed) {
				continue
			}
			runs := Instance{ID: i.ID, Group: i.Group, Kind: i.Kind, State: i.State}
			runs.Removed = i.Retired || i.State == fleet.Held && i.Unit.State == "" && state.InstanceGoal(node, i.Group, i.Kind) == nil
			if i.Redis != nil && i.State == fleet.Running {
				runs.Role = i.Redis.Role
			}
			n.Instances = append(n.Instances, runs)
		}
		out.Nodes = append(out.Nodes, n)
	}
	return out
}

// WithOfflineSince sets OfflineSince from the fleet's events.
func (all Nodes) WithOfflineSince(state fleet.State, events map[string]fleet.Event) Nodes {
	for i, n := range all.Nodes {
		if reported := state.Reports[n.Name].Report.At; n.Stale {
			all.Nodes[i].OfflineSince = replay.OfflineSince(events, n.Name, reported, time.Time{})
		}
	}
	return all
}

func problemOf(state fleet.State, node string) string {
	r, reported := state.Reports[node]
	switch silence := state.WhyUnresponsive(node); {
	case !reported:
		return "listed in the spec, but no agent has reported"
	case r.Problem != "":
		return "its report cannot be read: " + r.Problem
	case !r.Alive:
		return "its agent is offline"
	case silence != "":
		return "its agent " + silence
	}
	return r.Report.Problem
}
