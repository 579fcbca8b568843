package plan

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/topology"
)

// AsMade gives a group that has a record as it was made: by the goals that stand,
// and by the spec only what they do not say. A spec that was changed since, past
// `redfleet apply`, therefore moves no port, drops no instance and changes no
// quorum of a group that runs (promises one-at-a-time and sentinel-owns-master).
// Who its members are says the record, where they were ever changed.
func AsMade(w fleet.World, g fleet.GroupSpec, rec fleet.Group) fleet.GroupSpec {
	named := g.Topology != ""
	g = withMembers(standingSpec(w, g, rec), rec.Members)
	if rec.Cluster != nil {
		g = rec.Cluster.Into(g)
	}
	if !named { // else the spec says where it is heading, and goals go by the record
		g = rec.TLS.Into(g)
	}
	if rec.Settings != nil {
		g.Config, g.Durability, g.MaxLag = rec.Settings.Config, fleet.Fast, 0
	}
	return g
}

// Made are the groups that have a record and goals, as they are made.
func Made(w fleet.World) map[string]fleet.GroupSpec {
	out := map[string]fleet.GroupSpec{}
	var spec fleet.Spec
	if w.Spec != nil {
		spec = w.Spec.Spec.WithDefaults()
	}
	for name, rec := range w.Groups {
		g, named := spec.Group(name)
		if !named {
			g.Name = name
		}
		if Standing(w, rec) != nil {
			out[name] = AsMade(w, g, rec)
		}
	}
	return out
}

func standingSpec(w fleet.World, g fleet.GroupSpec, rec fleet.Group) fleet.GroupSpec {
	inst := Standing(w, rec)
	if inst == nil {
		return g
	}
	if g.Topology == "" { // no spec names it; one that does says alone what becomes of drift
		g.OnDrift = inst.OnDrift
		if inst.Site != nil && len(inst.Site.Spec.Servers) > 0 {
			g.Site = &inst.Site.Spec
		}
	}
	g.Topology, g.Service = inst.Topology, inst.Service
	if inst.Engine != "" {
		g = g.WithEngine(engineOf(w, rec, *inst))
	}
	if inst.Kind == fleet.KindRedis {
		// What the durability added is in it already.
		g.Config, g.Durability, g.MaxLag = proven(w, rec, *inst), fleet.Fast, 0
	}
	g.Nodes, g.Port = nil, inst.Servers[0].Addr.Port // Standing gives none without servers
	for _, m := range inst.Servers {
		g.Nodes = append(g.Nodes, m.Node)
	}
	return topology.Of(g.Topology).AsMade(g, *inst)
}

// proven are the directives of a server's goal, or those from before its rollout where that has not come to each
// server. It may have halted for them, and the record that says so may be lost.
func proven(w fleet.World, rec fleet.Group, inst fleet.InstanceGoal) fleet.Directives {
	for _, node := range nodes(w.Goals) {
		if other := Server(w, rec, node); other != nil && other.Settings < inst.Restart {
			return other.Config
		}
	}
	return inst.Config
}

// Standing is the instance goal by which AsMade goes; nil when no goal has one. Each
// names the whole group. A committed goal comes before one that is not, then a
// server's, which has the settings too, then the higher epoch.
func Standing(w fleet.World, rec fleet.Group) *fleet.InstanceGoal {
	committed, _ := epochs(w)
	var best *fleet.InstanceGoal
	var of fleet.Goal
	for _, node := range nodes(w.Goals) {
		goal := w.Goals[node]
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

// prefer compares: true is more than false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
