package specdiff

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func shaped(servers, sentinels string, edits ...func(*fleet.GroupSpec)) fleet.GroupSpec {
	return group(func(g *fleet.GroupSpec) {
		if g.Nodes, g.Topology = strings.Fields(servers), fleet.Replication; sentinels != "" {
			g.Topology, g.Sentinel.Nodes = fleet.Sentinel, strings.Fields(sentinels)
		}
		for _, edit := range edits {
			edit(g)
		}
	})
}

// TestShapes checks the plan or refusal for a group's running, stored and requested specs.
func TestShapes(t *testing.T) {
	const three, four = "n1 n2 n3", "n1 n2 n3 n4"
	usual, more := shaped(three, three), shaped(four, three)
	with := func(edit func(*fleet.GroupSpec)) fleet.GroupSpec { return shaped(three, three, edit) }
	renamed := with(func(g *fleet.GroupSpec) { g.Service = "shop-x" })
	open := func(kind fleet.OperationKind, phase fleet.OperationPhase) fleet.Operation {
		return fleet.Operation{ID: "r", Kind: kind, Phase: phase, Groups: []string{"main"}}
	}
	for name, c := range map[string]struct {
		is, old, next fleet.GroupSpec
		request       fleet.Operation
		joining       *fleet.Joining
		lines         []string
		refused       string
	}{
		"settings": {is: usual, old: usual, next: with(func(g *fleet.GroupSpec) { g.OnCrash, g.Sentinel.Quorum, g.Sentinel.ParallelSyncs = "restart", 3, 2 }), lines: []string{
			`n1,n2,n3 on_crash: "failover" → "restart" (live)`, "n1,n2,n3 sentinel.parallel_syncs: 1 → 2 (live)", "n1,n2,n3 sentinel.quorum: 2 → 3 (live)"}},
		"members": {is: usual, old: usual, next: shaped("n2 n3 n4", "n1 n2 n5"), lines: []string{
			"n5 add a sentinel (live)", "n4 add a replica (moves data)", "n1 switch over the master (failover)", "n1 remove a replica (live)", "n3 remove a sentinel (live)"}},
		"lost_after concerns every agent": {is: more, old: more, next: shaped(four, three, func(g *fleet.GroupSpec) { g.Sentinel.LostAfter = 1e9 }), lines: []string{
			`n1,n2,n3,n4 sentinel.lost_after: not set → "1s" (live)`}},
		"it grows": {is: shaped(three, ""), old: shaped(three, ""), next: usual, lines: []string{
			`n1,n2,n3 topology: "replication" → "sentinel" (live)`, "n1,n2,n3 add a sentinel (live)"}},
		"the service":            {is: usual, old: usual, next: renamed, lines: []string{`n1,n2,n3 service: "shop-main" → "shop-x" (live)`}},
		"during a rollout":       {is: usual, old: usual, next: renamed, request: open(fleet.OperationRollout, fleet.OperationWaves), refused: "while operation r is restarting"},
		"it is under way":        {is: usual, old: more, next: more, request: open(fleet.OperationReshape, fleet.OperationRunning)},
		"it was left undone":     {is: usual, old: more, next: more, lines: []string{"n4 add a replica (moves data)"}},
		"its operation was lost": {is: usual, old: usual, next: usual, joining: &fleet.Joining{Await: true}, lines: []string{"n1,n2,n3 no change (live)"}},
		"it is taken back":       {is: usual, old: more, next: usual, request: open(fleet.OperationReshape, fleet.OperationPending), lines: []string{"n1,n2,n3 no change (live)"}},
		"a node remove waits":    {is: usual, old: shaped("n1 n2", three), next: more, request: open(fleet.OperationReplace, fleet.OperationPending), refused: "redfleet operations abort r"},
		"one is at work":         {is: usual, old: usual, next: more, request: open(fleet.OperationReplace, fleet.OperationSettling), lines: []string{"n4 add a replica (moves data)"}},
		"the wrong way":          {is: usual, old: usual, next: shaped(three, ""), refused: "topology is sentinel, not replication"},
		"the way by import":      {is: usual, old: usual, next: shaped(three, ""), refused: "--move-proxies"},
		"the sentinels' port":    {is: usual, old: usual, next: with(func(g *fleet.GroupSpec) { g.Sentinel.Port = 1 }), refused: "sentinel.port is 26379, not 1"},
		"names":                  {is: usual, old: usual, next: with(func(g *fleet.GroupSpec) { g.Sentinel.Announce = "hostname" }), refused: "sentinel.announce"},
		"names, as it grows":     {is: shaped(three, ""), old: shaped(three, ""), next: with(func(g *fleet.GroupSpec) { g.Sentinel.Announce = "hostname" }), refused: "sentinel.announce"},
		"open":                   {is: usual, old: usual, next: with(func(g *fleet.GroupSpec) { g.Sentinel.Open = true }), refused: recreateGroup},
		"members and the port":   {is: usual, old: usual, next: shaped(four, three, func(g *fleet.GroupSpec) { g.Port = 1 }), refused: "port is 6379, not 1"},
		"the first replica and durability": {is: shaped("n1", three), old: shaped("n1", three), next: with(func(g *fleet.GroupSpec) { g.Durability = fleet.Bounded }),
			refused: "until the new replicas join"},
	} {
		t.Run(name, func(t *testing.T) {
			state := fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{c.old}}}, Groups: map[string]fleet.Group{"main": {Phase: fleet.PhaseServing, Members: &fleet.Membership{Joining: c.joining}}},
				Operations: map[string]fleet.Operation{"r": c.request}}
			deployed := map[string]fleet.GroupSpec{"main": c.is}
			p := Compare(fleet.Spec{Groups: []fleet.GroupSpec{c.next}}, state, deployed)
			p.ValidateShapes(state, deployed, func(_ fleet.State, is, want fleet.GroupSpec) ([]string, string) {
				return nil, strings.Join(without(is.Nodes[:1], want.Nodes), "")
			})
			if len(p.Refused) != min(1, len(c.refused)) || !strings.Contains(strings.Join(p.Refused, ""), c.refused) || p.Reshapes("main") != (len(c.lines) > 0) {
				t.Fatalf("%+v", p)
			}
			var lines []string
			for _, l := range p.Lines(state, nil) {
				lines = append(lines, strings.TrimPrefix(l.String(), "main "))
			}
			if d := cmp.Diff(c.lines, lines); d != "" && c.refused == "" {
				t.Error(d)
			}
		})
	}
}
