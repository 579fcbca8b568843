package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// chooseMemory returns the memory limit of a new group, or 0 if its spec has one. Every node has reported by now, so the
// result does not depend on when the spec was applied.
//
// Existing data must still load without evictions, so the group gets no limit unless that data is known to fit.
func chooseMemory(state fleet.State, g fleet.GroupSpec, layout *fleet.Layout) int64 {
	if g.Config.SetsMemory() {
		return 0
	}
	limit := state.SmallestNode(g, layout).SafeLimit()
	for _, node := range g.Nodes {
		if r := state.Reports[node].Report; r.Protocol == 0 && r.Memory > 0 && otherLimits(state, g.Name, node) > r.Memory/2 {
			return 0 // an agent of 0.6.0 starts no server if the limits on its node exceed the memory
		}
		for _, i := range state.Reports[node].Report.Instances {
			if i.Group != g.Name || i.Dataset == nil || !i.Dataset.Present {
				continue
			}
			if used := i.Dataset.Memory; used == 0 || used+used/4 > limit { // a quarter is for buffers
				return 0
			}
		}
	}
	return limit
}

// otherLimits adds up the limits that the spec's other groups have on a node, or may still get.
func otherLimits(state fleet.State, group, node string) (sum int64) {
	for _, g := range state.Spec.Spec.WithDefaults().Groups {
		switch {
		case g.Name == group || !slices.Contains(g.Nodes, node):
		case g.Config.SetsMemory() || state.Groups[g.Name].Phase == fleet.PhaseServing:
			sum += health.MemoryLimit(state, g).Bytes * int64(g.PerNode())
		default:
			sum += state.Reports[node].Report.Memory / 2
		}
	}
	return sum
}

// NewSettings returns rec with the next change of its settings, which gives its servers the directives of g.
func NewSettings(state fleet.State, rec fleet.Group, g fleet.GroupSpec, op fleet.Operation) fleet.Group {
	rec.MemoryLimit = state.ChosenMemory(rec)
	if rec.MemoryLimit > 0 {
		rec.MemoryLimit = max(rec.MemoryLimit, op.MemoryLimit)
	}
	config := g.WithDurability().WithChosenMemory(rec.MemoryLimit)
	rec.Settings = &fleet.Settings{Change: NextSettings(state, rec), Request: op.ID, Config: config}
	return rec
}
