package specdiff

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ManualChange is a manually changed setting on one instance. It is not a Line, so it never makes a saved
// plan stale.
type ManualChange struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	// Kind is `redis` or `sentinel`.
	Kind fleet.Kind `json:"kind"`
	// Name is the setting. Is and Want are the actual and the desired value, both empty if not reported.
	Name string `json:"name"`
	Is   string `json:"is"`
	Want string `json:"want"`
	// Then describes the effect of applying the spec.
	Then string `json:"then"`
}

// ManualChanges returns the manual changes in the retained groups.
func (p Plan) ManualChanges(state fleet.State) (out []ManualChange) {
	groups, set := map[string]fleet.GroupSpec{}, map[string]bool{}
	for _, g := range p.Keep {
		groups[g.Name] = g
	}
	for _, s := range p.Set {
		groups[s.Group.Name], set[s.Group.Name] = s.Group, true
	}
	for _, l := range p.policies {
		if g, stays := groups[l.Group]; stays && l.Key == "on_drift" {
			g.OnDrift = l.To
			groups[l.Group] = g
		}
	}
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		for _, i := range state.Reports[node].Report.Instances {
			g, stays := groups[i.Group]
			if !stays || !state.Reports[node].Alive {
				continue
			}
			for _, d := range drifted(i) {
				out = append(out, ManualChange{Group: i.Group, Node: node, Kind: i.Kind, Name: d.Name, Is: d.Is, Want: d.Want, Then: driftOutcome(g, i.Kind, d, set[g.Name])})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b ManualChange) int { return cmp.Compare(a.Group, b.Group) })
	return out
}

// drifted returns all drifted settings, including those reported without values.
func drifted(i fleet.InstanceReport) []fleet.Drifted {
	all := slices.Clone(i.ManualChanges)
	if i.Redis == nil {
		return all
	}
	for _, name := range i.Redis.Drift {
		if !slices.ContainsFunc(all, func(d fleet.Drifted) bool { return d.Name == name }) {
			all = append(all, fleet.Drifted{Name: name})
		}
	}
	return all
}

func driftOutcome(g fleet.GroupSpec, kind fleet.Kind, d fleet.Drifted, set bool) string {
	switch {
	case set && kind == fleet.KindRedis:
		return "reverted by this plan"
	case g.OnDrift == fleet.OnDriftRevert && d.Left != "":
		return "kept: " + d.Left
	case g.OnDrift == fleet.OnDriftRevert:
		return "the agent will revert it"
	case kind == fleet.KindRedis:
		return "kept; use --settings " + g.Name + " to revert it"
	}
	return "kept until the sentinel restarts"
}

// onDrift records a change of on_drift, which needs no operation, and returns next without it.
func (p *Plan) onDrift(old, next fleet.GroupSpec) fleet.GroupSpec {
	l := Line{Group: next.Name, Nodes: nodesOf(next), Key: "on_drift", From: cmp.Or(old.OnDrift, fleet.OnDriftLeave),
		To: cmp.Or(next.OnDrift, fleet.OnDriftLeave), Effect: Live, Reason: "the agents apply it immediately"}
	next = next.WithKeysOf(old, fleet.DriftKeys)
	if l.From == l.To {
		return next
	}
	p.policies, p.Restated = append(p.policies, l), true
	return next
}
