package change

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// neverServed: the group forms, or was never begun, so that no client can rely on it and
// all of it can be made anew. One whose record is missing while agents have something of
// it is none of these: Consul lost the record (hazard K5).
func neverServed(w fleet.World, name string) bool {
	if rec, recorded := w.Groups[name]; recorded {
		return rec.Phase != fleet.PhaseServing
	}
	for _, r := range w.Reports {
		for _, i := range r.Report.Instances {
			if i.Group == name && i.GroupID != "" && !leaves(w, r.Report.Node, i.ID) {
				return false
			}
		}
	}
	return true
}

// adopting: the group is to be taken over as it runs, which was not done yet.
func adopting(w fleet.World, name string) bool {
	if w.Spec == nil {
		return false
	}
	_, marked := w.Spec.Adopt[name]
	return marked
}

// leaves: the goal of the node says that the instance's group is no more.
func leaves(w fleet.World, node string, id fleet.InstanceID) bool {
	return slices.ContainsFunc(w.Goals[node].Instances, func(i fleet.InstanceGoal) bool { return i.ID == id && i.Removed })
}

// correct has a group that never served made anew, where the spec says otherwise than
// before, or than it is being made.
func (p *Plan) correct(w fleet.World, old fleet.GroupSpec, made map[string]fleet.GroupSpec, next fleet.GroupSpec) {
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
		p.Set = append(p.Set, Set{Group: next, was: was, forms: true, restated: !old.WithDurability().Alike(next.WithDurability()) && !old.WithDurability().Alike(was)})
		return
	}
	p.remake(w, next)
}

func (p *Plan) remake(w fleet.World, next fleet.GroupSpec) {
	p.Keep = slices.DeleteFunc(p.Keep, func(g fleet.GroupSpec) bool { return g.Name == next.Name })
	p.Remake = append(p.Remake, next)
	p.noteData(w, next.Name)
}

// Folded is a group as goals tell it: what its durability adds is in its settings.
func Folded(g fleet.GroupSpec) fleet.GroupSpec {
	g.Config, g.Durability, g.MaxLag = g.WithDurability(), fleet.Fast, 0
	return g
}

// noteData names the nodes that hold data of a group.
func (p *Plan) noteData(w fleet.World, name string) {
	held := dataOn(w, name)
	if len(held) == 0 {
		return
	}
	if p.Data == nil {
		p.Data = map[string][]string{}
	}
	p.Data[name] = held
}

func dataOn(w fleet.World, name string) (nodes []string) {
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
