package specdiff

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// neverServed reports whether the group has not finished forming, so no client relies on it and it
// can be recreated. It is false if agents have instances whose group record Consul has lost (hazard
// K5).
func neverServed(w fleet.State, name string) bool {
	if rec, recorded := w.Groups[name]; recorded {
		return rec.Phase != fleet.PhaseServing
	}
	for _, r := range w.Reports {
		for _, i := range r.Report.Instances {
			if i.Group == name && i.GroupID != "" && !isLeaving(w, r.Report.Node, i.ID) {
				return false
			}
		}
	}
	return true
}

// adopting reports whether the spec marks the group for adoption.
func adopting(w fleet.State, name string) bool {
	if w.Spec == nil {
		return false
	}
	_, marked := w.Spec.Adopt[name]
	return marked
}

// isLeaving reports whether the node's goal marks the instance as removed.
func isLeaving(w fleet.State, node string, id fleet.InstanceID) bool {
	return slices.ContainsFunc(w.Goals[node].Instances, func(i fleet.InstanceGoal) bool { return i.ID == id && i.Removed })
}

// correct recreates a group that never served if next differs from its old spec or its goals.
func (p *Plan) correct(w fleet.State, old fleet.GroupSpec, made map[string]fleet.GroupSpec, next fleet.GroupSpec) {
	is, forms := made[next.Name]
	if len(Differences(old, next)) == 0 && (!forms || len(Differences(Folded(is), Folded(next))) == 0) {
		p.Keep = append(p.Keep, next)
		return
	}
	was := old.WithDurability()
	if forms {
		was = Folded(is).Config
	}
	if !otherEngine(w, next) && old.EngineSpec() == next.EngineSpec() && onlySettings(old, next) && (!forms || onlySettings(Folded(is), Folded(next))) {
		p.Set = append(p.Set, Set{Group: next, was: was, forms: true, restated: !old.WithDurability().Equal(next.WithDurability()) && !old.WithDurability().Equal(was)})
		return
	}
	p.recreate(w, next)
}

func (p *Plan) recreate(w fleet.State, next fleet.GroupSpec) {
	p.Keep = slices.DeleteFunc(p.Keep, func(g fleet.GroupSpec) bool { return g.Name == next.Name })
	p.Remake = append(p.Remake, next)
	p.noteData(w, next.Name)
}

// Folded returns g with its durability and modules expanded into directives, as in goals.
func Folded(g fleet.GroupSpec) fleet.GroupSpec {
	g.Config, g.Modules, g.Durability, g.MaxLag = g.WithDurability(), nil, fleet.Fast, 0
	return g
}

// noteData records the nodes with a group's data.
func (p *Plan) noteData(w fleet.State, name string) {
	held := dataOn(w, name)
	if len(held) == 0 {
		return
	}
	if p.Data == nil {
		p.Data = map[string][]string{}
	}
	p.Data[name] = held
}

func dataOn(w fleet.State, name string) (nodes []string) {
	for node, r := range w.Reports {
		if slices.ContainsFunc(r.Report.Instances, func(i fleet.InstanceReport) bool {
			return i.Group == name && i.Dataset != nil && i.Dataset.Present
		}) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}
