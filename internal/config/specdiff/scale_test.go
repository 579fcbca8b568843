package specdiff

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestScales checks the plan or refusal for a cluster's running, stored and requested specs.
func TestScales(t *testing.T) {
	sized := func(shards int, edits ...func(*fleet.GroupSpec)) fleet.GroupSpec {
		return shaped("n1 n2 n3", "", append(edits, func(g *fleet.GroupSpec) { g.Topology, g.Shards = fleet.Cluster, shards })...)
	}
	three, five := sized(3), sized(5)
	const does = " (moves data) new: n1:1; 9 slots move with their keys; switchovers: 1; stopped (directories kept): n2:1"
	for want, c := range map[string]struct {
		is, old, next fleet.GroupSpec
		open, leaves  bool
	}{
		"shards: 3 → 5" + does:                                                          {is: three, old: three, next: five},
		`nodes: ["n1","n2","n3"] → ["n1","n2","n4"]` + does:                             {is: three, old: five, next: sized(3, func(g *fleet.GroupSpec) { g.Nodes[2] = "n4" }), open: true},
		"complete the change in progress" + does:                                        {is: five, old: five, next: five, leaves: true},
		"instances: not set → 2 (live) no instances are added or removed":               {is: three, old: three, next: sized(3, func(g *fleet.GroupSpec) { g.Instances = 2 })},
		"shards: 5 → 3 (live) only the spec changes: the running group already matches": {is: three, old: five, next: three},
		"[]":                        {is: three, old: five, next: five, open: true},
		"(refused) too few":         {is: three, old: three, next: sized(2)},
		"not 1; " + recreateCluster: {is: three, old: three, next: sized(5, func(g *fleet.GroupSpec) { g.Port = 1 })},
		"cluster.announce is":       {is: three, old: three, next: sized(3, func(g *fleet.GroupSpec) { g.Cluster.Announce = fleet.AnnounceHostname })},
		"topology is cluster":       {is: three, old: three, next: shaped("n1 n2 n3", "")},
		"not cluster":               {is: shaped("n1 n2 n3", ""), old: shaped("n1 n2 n3", ""), next: three},
	} {
		l := &fleet.Layout{Shards: []fleet.Shard{{Members: []fleet.ShardMember{{Leaves: c.leaves}}}}}
		state := fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{c.old}}}, Groups: map[string]fleet.Group{"main": {Phase: fleet.PhaseServing, Cluster: l}}}
		if c.open {
			state.Operations = map[string]fleet.Operation{"r": {Kind: fleet.OperationScale, Groups: []string{"main"}}}
		}
		p := Compare(fleet.Spec{Groups: []fleet.GroupSpec{c.next}}, state, map[string]fleet.GroupSpec{"main": c.is})
		p.ValidateScales(func(want fleet.GroupSpec) Scaling {
			switch {
			case want.Shards == 2:
				return Scaling{Refused: []string{"too few"}}
			case want.Instances > 0:
				return Scaling{}
			}
			return Scaling{Come: []string{"n1:1"}, Go: []string{"n2:1"}, Slots: 9, Failovers: 1}
		})
		var lines []string
		for _, l := range p.Lines(state, nil) {
			lines = append(lines, l.String()+" "+l.Reason)
		}
		if got := fmt.Sprint(lines); !strings.Contains(got, want) || len(lines) > 1 || len(p.Reshape) > 0 {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
}
