package specdiff

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func group(edit func(*fleet.GroupSpec)) fleet.GroupSpec {
	g := fleet.GroupSpec{Name: "main", Nodes: []string{"n1", "n2", "n3"}}
	if edit != nil {
		edit(&g)
	}
	return fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{g}}.WithDefaults().Groups[0]
}

func TestDifferences(t *testing.T) {
	tests := map[string]struct {
		next fleet.GroupSpec
		want []string
	}{
		"none":                       {group(nil), nil},
		"a default":                  {group(func(g *fleet.GroupSpec) { g.Port = 6379 }), nil},
		"another order of the nodes": {group(func(g *fleet.GroupSpec) { g.Nodes = []string{"n3", "n1", "n2"} }), nil},
		"port":                       {group(func(g *fleet.GroupSpec) { g.Port = 7000 }), []string{"port is 6379, not 7000"}},
		"quorum":                     {group(func(g *fleet.GroupSpec) { g.Sentinel.Quorum = 3 }), []string{"sentinel.quorum is 2, not 3"}},
		"nodes": {group(func(g *fleet.GroupSpec) { g.Sentinel.Nodes = g.Nodes; g.Nodes = g.Nodes[:2] }),
			[]string{`nodes is ["n1","n2","n3"], not ["n1","n2"]`}},
		"a directive": {group(func(g *fleet.GroupSpec) { g.Config = fleet.Directives{"maxmemory": {"1gb"}} }),
			[]string{`config.maxmemory is not set, not ["1gb"]`}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, Differences(group(nil), tc.next)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestTheSpecReportsWhatDoesNotRun checks that a correction that came too late for bootstrap is
// reported until the spec matches the running group.
func TestTheSpecReportsWhatDoesNotRun(t *testing.T) {
	runs, corrected := group(nil), group(func(g *fleet.GroupSpec) { g.Port = 6390 })
	state := fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{corrected}}}, Groups: map[string]fleet.Group{runs.Name: {Phase: fleet.PhaseServing}}}
	deployed := map[string]fleet.GroupSpec{runs.Name: runs}
	apply := func(g fleet.GroupSpec) Plan {
		return Compare(fleet.Spec{Groups: []fleet.GroupSpec{g}}, state, deployed)
	}
	if p := apply(corrected); !strings.Contains(strings.Join(p.Refused, ""), "port is 6379, not 6390") {
		t.Errorf("%+v", p)
	}
	if p := apply(runs); len(p.Refused) > 0 || !p.Restated {
		t.Errorf("as it runs: %+v", p)
	}
	state.Operations = map[string]fleet.Operation{"r": {Kind: fleet.OperationReplace, Phase: fleet.OperationPending, Groups: []string{runs.Name}}}
	replaced := group(func(g *fleet.GroupSpec) { g.Nodes = []string{"n1", "n2", "n4"}; g.Sentinel.Nodes = g.Nodes })
	state.Spec.Spec.Groups[0] = replaced
	if p := apply(replaced); len(p.Refused)+len(p.Reshape) > 0 || len(p.Keep) != 1 {
		t.Errorf("an operation is on its way to that: %+v", p)
	}
	state.Operations["r"] = fleet.Operation{Kind: fleet.OperationReplace, Phase: fleet.OperationPending, Groups: []string{runs.Name}, Before: []fleet.GroupSpec{runs}}
	if p := apply(runs); !strings.Contains(strings.Join(p.Refused, ""), "redfleet operations abort r") {
		t.Errorf("an operator's operation would be reverted: %+v", p)
	}
	state.Operations["r"] = fleet.Operation{Kind: fleet.OperationReplace, Phase: fleet.OperationPending, Groups: []string{runs.Name}}
	if p := apply(runs); len(p.Refused) > 0 {
		t.Errorf("what cannot be aborted is taken back by a spec: %+v", p)
	}
}

func TestCompareNamesNodesWithoutAnAgent(t *testing.T) {
	state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Alive: true}, "n2": {}}}
	p := Compare(fleet.Spec{Groups: []fleet.GroupSpec{group(nil)}}, state, nil)
	if diff := cmp.Diff([]string{"n2", "n3"}, p.Missing); diff != "" {
		t.Error(diff)
	}
	if len(p.Make) != 1 || len(p.Refused) != 0 {
		t.Errorf("plan: %+v", p)
	}
}

// TestWhatCountsNoMore checks that neither prefer, which affects only the election, nor the
// host-specific password path blocks an apply.
func TestWhatCountsNoMore(t *testing.T) {
	with := func(prefer, file string) fleet.GroupSpec {
		return group(func(g *fleet.GroupSpec) { g.Prefer, g.Password = prefer, fleet.PasswordSpec{File: file} })
	}
	was := with("n1", "/root/a")
	state := fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{was}}}, Groups: map[string]fleet.Group{was.Name: {Phase: fleet.PhaseServing}}}
	for name, c := range map[string]struct {
		next fleet.GroupSpec
		kept bool
	}{
		"as it was":                    {was, true},
		"elsewhere, no node preferred": {with("", "/home/b"), true},
		"no password file any more":    {with("n1", ""), true},
		"another port":                 {group(func(g *fleet.GroupSpec) { g.Port = 7000 }), false},
	} {
		p := Compare(fleet.Spec{Groups: []fleet.GroupSpec{c.next}}, state, nil)
		if len(p.Keep) == 1 != c.kept || len(p.Refused) == 0 != c.kept {
			t.Errorf("%s: %+v", name, p)
		}
		if c.kept && p.Keep[0].Password != c.next.Password {
			t.Errorf("%s: the password is looked for in %q", name, p.Keep[0].Password.File)
		}
	}
}
