package plan

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// DeployedSpec returns the spec of a group as deployed. The record's members take precedence, then the
// current goals, then g. A spec edit that bypasses `redfleet apply` therefore cannot change a
// running group's ports, instances or quorum (promises one-at-a-time and sentinel-owns-master).
func DeployedSpec(state fleet.State, g fleet.GroupSpec, rec fleet.Group) fleet.GroupSpec {
	named := g.Topology != ""
	g = withMembers(currentSpec(state, g, rec), rec.Members)
	if rec.Cluster != nil {
		g = rec.Cluster.Into(g)
	}
	if !named { // otherwise keep the spec's target; goals use the record
		g = rec.TLS.Into(g)
	}
	if rec.Settings != nil {
		g = g.WithDirectives(rec.Settings.Config)
	}
	return g
}

// DeployedSpecs returns the deployed spec of each group that has a record and goals.
func DeployedSpecs(state fleet.State) map[string]fleet.GroupSpec {
	out := map[string]fleet.GroupSpec{}
	var spec fleet.Spec
	if state.Spec != nil {
		spec = state.Spec.Spec.WithDefaults()
	}
	parts := state.Parts()
	for name, rec := range state.Groups {
		g, named := spec.Group(name)
		if !named {
			g.Name = name
		}
		if own := parts.Of(name); DefiningGoal(own, rec) != nil {
			out[name] = DeployedSpec(own, g, rec)
		}
	}
	return out
}

func currentSpec(state fleet.State, g fleet.GroupSpec, rec fleet.Group) fleet.GroupSpec {
	inst := DefiningGoal(state, rec)
	if inst == nil {
		return g
	}
	if g.Topology == "" { // not in the spec, which otherwise decides these
		g.OnDrift = inst.OnDrift
		g.AnnounceZone = slices.ContainsFunc(nodes(state.Goals), func(node string) bool {
			server := Server(state, rec, node)
			return server != nil && server.Zone != ""
		})
		if inst.Site != nil && len(inst.Site.Spec.Servers) > 0 {
			g.Site = &inst.Site.Spec
		}
	}
	g.Topology, g.Service = inst.Topology, inst.Service
	if inst.Engine != "" {
		g = g.WithEngine(engineOf(state, rec, *inst))
	}
	if inst.Kind == fleet.KindRedis {
		// The goal already includes the durability directives.
		g = g.WithDirectives(knownGoodDirectives(state, rec, *inst))
	}
	g.Nodes, g.Port = nil, inst.Servers[0].Addr.Port // DefiningGoal guarantees a server
	for _, m := range inst.Servers {
		g.Nodes = append(g.Nodes, m.Node)
	}
	return topology.Of(g.Topology).AsDeployed(g, *inst)
}

// knownGoodDirectives returns the directives of inst, or the previous ones if their rollout has not reached
// every server. They may have halted the rollout, and its record may be lost.
func knownGoodDirectives(state fleet.State, rec fleet.Group, inst fleet.InstanceGoal) fleet.Directives {
	for _, node := range nodes(state.Goals) {
		if other := Server(state, rec, node); other != nil && other.Settings < inst.Restart {
			return other.Config
		}
	}
	return inst.Config
}

// DefiningGoal returns the instance goal from which DeployedSpec derives the whole group, or nil. It prefers
// a committed goal, then a server's, which includes the settings, then the higher epoch.
func DefiningGoal(state fleet.State, rec fleet.Group) *fleet.InstanceGoal {
	committed, _ := epochs(state)
	var best *fleet.InstanceGoal
	var of fleet.Goal
	for _, node := range nodes(state.Goals) {
		goal := state.Goals[node]
		for i := range goal.Instances {
			inst := &goal.Instances[i]
			if inst.GroupID != rec.ID || inst.Group != rec.Name || len(inst.Servers) == 0 || inst.Assigned != fleet.Running {
				continue
			}
			if best == nil || cmp.Or(
				prefer(goal.Epoch <= committed, of.Epoch <= committed),
				prefer(inst.Kind == fleet.KindRedis, best.Kind == fleet.KindRedis),
				cmp.Compare(goal.Epoch, of.Epoch)) > 0 {
				best, of = inst, goal
			}
		}
	}
	return best
}

// prefer compares booleans, with true above false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
