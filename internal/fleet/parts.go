package fleet

import (
	"maps"
	"slices"
)

// Parts is a State indexed by group.
type Parts struct {
	w        State
	specs    map[string]GroupSpec
	nodes    map[string]map[string]bool
	services map[string][]ServiceEntry
}

// Parts indexes the records in one pass, so that per-group work need not scan the whole fleet.
func (w State) Parts() Parts {
	p := Parts{w: w, specs: map[string]GroupSpec{}, nodes: map[string]map[string]bool{}}
	add := func(group string, nodes ...string) {
		if p.nodes[group] == nil {
			p.nodes[group] = map[string]bool{}
		}
		for _, node := range nodes {
			p.nodes[group][node] = true
		}
	}
	if w.Spec != nil {
		for _, g := range w.Spec.Spec.WithDefaults().Groups {
			p.specs[g.Name] = g
			add(g.Name, g.Nodes...)
			add(g.Name, g.Sentinel.Nodes...)
		}
	}
	for name, rec := range w.Groups {
		if rec.Cluster != nil {
			add(name, rec.Cluster.OccupiedNodes()...)
		}
		if m := rec.Members; m != nil {
			add(name, slices.Concat(m.Servers, m.Sentinels, m.Retired)...)
		}
	}
	for node, goal := range w.Goals {
		for i := range goal.Instances {
			add(goal.Instances[i].Group, node)
		}
	}
	for node, r := range w.Reports {
		for i := range r.Report.Instances {
			add(r.Report.Instances[i].Group, node)
		}
	}
	if w.Services != nil {
		p.services = map[string][]ServiceEntry{}
		for _, e := range w.Services {
			p.services[e.Service] = append(p.services[e.Service], e)
		}
	}
	return p
}

// Of returns the State restricted to one group and its nodes, with fleet-wide fields unchanged. A
// group awaiting adoption may run on any node and gets the full State.
func (p Parts) Of(group string) State {
	w := p.w
	if _, recorded := w.Groups[group]; !recorded && w.Spec != nil {
		if _, adopted := w.Spec.Adopt[group]; adopted {
			return w
		}
	}
	w.Groups, w.Goals, w.Reports = map[string]Group{}, map[string]Goal{}, map[string]ReportRecord{}
	if rec, ok := p.w.Groups[group]; ok {
		w.Groups[group] = rec
	}
	for node := range p.nodes[group] {
		if g, ok := p.w.Goals[node]; ok {
			w.Goals[node] = g
		}
		if r, ok := p.w.Reports[node]; ok {
			w.Reports[node] = r
		}
	}
	if p.w.Spec != nil {
		rec := *p.w.Spec
		rec.Spec.Groups = nil
		if g, ok := p.specs[group]; ok {
			rec.Spec.Groups = []GroupSpec{g}
			if p.services != nil {
				w.Services = append([]ServiceEntry{}, p.services[g.Service]...)
			}
		}
		w.Spec = &rec
	}
	return w
}

// Nodes returns the sorted nodes associated with a group.
func (p Parts) Nodes(group string) []string { return slices.Sorted(maps.Keys(p.nodes[group])) }

// Named reports whether the spec contains the group.
func (p Parts) Named(group string) bool {
	_, ok := p.specs[group]
	return ok
}

// SameNames reports whether a and b contain the same names in any order.
func SameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
