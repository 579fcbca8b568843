package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestChangesOfTLS(t *testing.T) {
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
		"Redis 6":                {next: fleet.TLSBoth, edit: six, refused: "Redis 6 is on n3"},
		"that, on the way back":  {is: fleet.TLSOn, spec: fleet.TLSOn, edit: six, moves: true},
		"under way":              {is: fleet.TLSReady, spec: fleet.TLSOn, next: fleet.TLSOn, edit: moving},
		"it is turned round":     {is: fleet.TLSBoth, spec: fleet.TLSOn, next: fleet.TLSBoth, edit: moving, moves: true},
		"its operation was lost": {is: fleet.TLSReady, spec: fleet.TLSOn, next: fleet.TLSOn, moves: true},
		"a port that is open":    {is: fleet.TLSBoth, spec: fleet.TLSBoth, next: fleet.TLSBoth, port: 7000, refused: "on port 6879"},
		"one that is not":        {is: fleet.TLSOn, spec: fleet.TLSOn, next: fleet.TLSOn, port: 7000},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		for _, g := range state.Goals {
			for i := range g.Instances {
				g.Instances[i].Engine, g.Instances[i].Service = fleet.EngineRedis, state.Spec.Spec.Groups[0].Service
			}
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
