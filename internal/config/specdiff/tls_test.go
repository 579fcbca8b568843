package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestChangesOfTLS(t *testing.T) {
	older := func(state fleet.State) {
		assesstest.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.KnowsTLS = false })
	}
	six := func(state fleet.State) {
		assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) {
			r.Report.Engines = []fleet.EngineReport{{Name: "redis", Version: "6.2.6"}}
		})
	}
	moving := func(state fleet.State) {
		state.Operations["r"] = fleet.Operation{Kind: fleet.OperationTLS, Phase: fleet.OperationRunning, Groups: []string{assesstest.Group}}
	}
	for name, tc := range map[string]struct {
		is, spec, next fleet.TLSStage
		port           int
		edit           func(fleet.State)
		moves          bool
		refused        string
	}{
		"none":                   {next: fleet.TLSOff},
		"on":                     {next: fleet.TLSOn, moves: true},
		"an older agent":         {next: fleet.TLSBoth, edit: older, refused: "on n2 are too old"},
		"that, on the way back":  {is: fleet.TLSOn, spec: fleet.TLSOn, edit: older, moves: true},
		"Redis 6":                {next: fleet.TLSBoth, edit: six, refused: "Redis 6 is on n3"},
		"under way":              {is: fleet.TLSReady, spec: fleet.TLSOn, next: fleet.TLSOn, edit: moving},
		"it is turned round":     {is: fleet.TLSBoth, spec: fleet.TLSOn, next: fleet.TLSBoth, edit: moving, moves: true},
		"its operation was lost": {is: fleet.TLSReady, spec: fleet.TLSOn, next: fleet.TLSOn, moves: true},
		"a port that is open":    {is: fleet.TLSBoth, spec: fleet.TLSBoth, next: fleet.TLSBoth, port: 7000, refused: "on port 6879"},
		"one that is not":        {is: fleet.TLSOn, spec: fleet.TLSOn, next: fleet.TLSOn, port: 7000},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		for node, g := range state.Goals {
			for i := range g.Instances {
				g.Instances[i].Engine, g.Instances[i].Service = fleet.EngineRedis, state.Spec.Spec.Groups[0].Service
			}
			assesstest.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.KnowsTLS = true })
		}
		assesstest.EditGroup(state, func(g *fleet.Group) { g.TLS = fleet.TLSMode{Stage: tc.is, Shift: fleet.TLSOffset} })
		if state.Operations, state.Spec.Spec.Groups[0].TLS = map[string]fleet.Operation{}, tc.spec; tc.edit != nil {
			tc.edit(state)
		}
		next := state.Spec.Spec.WithDefaults()
		next.Groups[0].TLS, next.Groups[0].TLSPort = tc.next, tc.port
		p := Compare(next.WithDefaults(), state, plan.DeployedSpecs(state))
		refused := strings.Join(p.Refused, "")
		if !strings.Contains(refused, tc.refused) || (refused == "") != (tc.refused == "") || (len(p.TLS) == 1) != tc.moves || p.Restated != (refused == "" && tc.port > 0) {
			t.Errorf("%s: %q, %v, restated %t", name, refused, p.TLS, p.Restated)
		}
	}
}

// TestAnOlderCoordinatorMakesNoSecuredGroup checks the suffix that makes an older coordinator
// reject the initial master as an unknown node.
func TestAnOlderCoordinatorMakesNoSecuredGroup(t *testing.T) {
	plain := fleet.GroupSpec{Name: "main", Nodes: []string{"n1", "n2"}}
	withTLS, withUsers := plain, plain
	withTLS.TLS, withUsers.Users = fleet.TLSOn, []fleet.UserSpec{{Name: "shop"}}
	var old *fleet.SpecRecord
	for i, step := range []struct {
		g                  fleet.GroupSpec
		recreated, changed bool
		named, want        string
	}{
		{withTLS, true, true, "", fleet.NeedsNewer},
		{plain, true, true, "", ""},
		{fleet.GroupSpec{Name: "main", Nodes: plain.Nodes, Modules: []string{"rejson"}}, true, true, "", fleet.NeedsNewer},
		{withUsers, true, true, "", fleet.NeedsNewer},
		{withUsers, false, true, "n2", "n2" + fleet.NeedsNewer},
		{withUsers, false, false, "n2", "n2" + fleet.NeedsNewer},
		{withTLS, true, true, "", "n2" + fleet.NeedsNewer},
		{plain, true, true, "", "n2"},
	} {
		next, p, initial := fleet.Spec{Groups: []fleet.GroupSpec{step.g}}, Plan{}, map[string]string{}
		if step.recreated {
			p.Remake = next.Groups
		}
		if step.named != "" {
			initial["main"] = step.named
		}
		rec, changed, err := Record(old, next, p, initial, nil)
		if err != nil || changed != step.changed || rec.InitialMaster["main"] != step.want || rec.Override("main") != strings.TrimSuffix(step.want, fleet.NeedsNewer) {
			t.Errorf("%d: %q, changed %t, %v", i, rec.InitialMaster, changed, err)
		}
		old = &rec
	}
}
