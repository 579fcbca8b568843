package specdiff

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// neverServed reports whether the group has not finished forming, so no client relies on it and it
// can be recreated. It is false if agents have instances whose group record Consul has lost (hazard
// K5).
func neverServed(state fleet.State, name string) bool {
	if rec, recorded := state.Groups[name]; recorded {
		return rec.Phase != fleet.PhaseServing
	}
	for _, r := range state.Reports {
		for _, i := range r.Report.Instances {
			if i.Group == name && i.GroupID != "" && !isLeaving(state, r.Report.Node, i.ID) {
				return false
			}
		}
	}
	return true
}

// adopting reports whether the spec marks the group for adoption.
func adopting(state fleet.State, name string) bool {
	if state.Spec == nil {
		return false
	}
	_, marked := state.Spec.Adopt[name]
	return marked
}

// isLeaving reports whether the node's goal marks the instance as removed.
func isLeaving(state fleet.State, node string, id fleet.InstanceID) bool {
	return slices.ContainsFunc(state.Goals[node].Instances, func(i fleet.InstanceGoal) bool { return i.ID == id && i.Removed })
}

// correct recreates a group that never served if next differs from its old spec or its goals.
func (p *Plan) correct(state fleet.State, old fleet.GroupSpec, deployed map[string]fleet.GroupSpec, next fleet.GroupSpec) {
	is, forms := deployed[next.Name]
	if len(Differences(old, next)) == 0 && (!forms || len(Differences(Folded(is), Folded(next))) == 0) {
		p.Keep = append(p.Keep, next)
		return
	}
	was := old.WithDurability()
	if forms {
		was = Folded(is).Config
	}
	sameEngine := !otherEngine(state, next) && old.EngineSpec() == next.EngineSpec()
	if sameEngine && onlySettings(old, next) && (!forms || onlySettings(Folded(is), Folded(next))) {
		restated := !old.WithDurability().Equal(next.WithDurability()) && !old.WithDurability().Equal(was)
		p.Set = append(p.Set, Set{Group: next, was: was, forms: true, restated: restated})
		return
	}
	p.recreate(state, next)
}

func (p *Plan) recreate(state fleet.State, next fleet.GroupSpec) {
	p.Keep = slices.DeleteFunc(p.Keep, func(g fleet.GroupSpec) bool { return g.Name == next.Name })
	p.Remake = append(p.Remake, next)
	p.noteData(state, next.Name)
}

// Folded returns g with its durability and modules expanded into directives, as in goals.
func Folded(g fleet.GroupSpec) fleet.GroupSpec {
	g.Config, g.Modules, g.Durability, g.MaxLag = g.WithDurability(), nil, fleet.Fast, 0
	return g
}

// noteData records the nodes with a group's data.
func (p *Plan) noteData(state fleet.State, name string) {
	held := dataOn(state, name)
	if len(held) == 0 {
		return
	}
	if p.Data == nil {
		p.Data = map[string][]string{}
	}
	p.Data[name] = held
}

func dataOn(state fleet.State, name string) (nodes []string) {
	for node, r := range state.Reports {
		if slices.ContainsFunc(r.Report.Instances, func(i fleet.InstanceReport) bool {
			return i.Group == name && i.Dataset != nil && i.Dataset.Present
		}) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}
