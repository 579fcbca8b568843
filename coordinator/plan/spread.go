package plan

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// rankCandidates marks the preferred candidates, and sets each one's count of other groups' initial masters on its
// host, including those in this plan, to spread masters. Nodes that share a host get the same count.
func (p *Plan) rankCandidates(state fleet.State, g fleet.GroupSpec, candidates []elect.Candidate) {
	machine := func(node string) string { // clones and containers can share an id, or have none
		r := state.Reports[node].Report
		return r.MachineID + " " + r.Hostname
	}
	masters := map[string]int{}
	for _, rec := range slices.Concat(slices.Collect(maps.Values(state.Groups)), p.Create) {
		if rec.Name != g.Name {
			masters[machine(rec.Decision.Node)]++
		}
	}
	preferred := state.PreferredNodes(g)
	for i := range candidates {
		candidates[i].Preferred = slices.Contains(preferred, candidates[i].Node)
		candidates[i].Masters = masters[machine(candidates[i].Node)]
	}
}
