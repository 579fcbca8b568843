package assess_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestTLSThatIsNotTheSpecs(t *testing.T) {
	const differs = "TLS is at stage off, but the spec requires on"
	const keep = ", but the stored spec has no tls (see redfleet spec history); to keep TLS, apply a spec with tls = "
	dropped := func(stage fleet.TLSStage) func(fleet.State) {
		return func(state fleet.State) {
			state.Spec.Spec.Groups[0].TLS = ""
			assesstest.EditGroup(state, func(g *fleet.Group) { g.TLS.Stage = stage })
		}
	}
	request := func(kind fleet.OperationKind, phase fleet.OperationPhase, group string) func(fleet.State) {
		return func(state fleet.State) {
			state.Operations["r"] = fleet.Operation{Kind: kind, Phase: phase, Groups: []string{group}}
		}
	}
	for name, tc := range map[string]struct {
		edit func(fleet.State)
		want string
	}{
		"created without TLS": {func(fleet.State) {}, differs},
		"on its way":          {request(fleet.OperationTLS, fleet.OperationRunning, "main"), "none"},
		"that is over":        {request(fleet.OperationTLS, fleet.OperationDone, "main"), differs},
		"another group":       {request(fleet.OperationTLS, fleet.OperationRunning, "other"), differs},
		"another operation":   {request(fleet.OperationFailover, fleet.OperationRunning, "main"), differs},
		"forming": {func(state fleet.State) {
			assesstest.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying })
		}, "none"},
		"there": {func(state fleet.State) {
			assesstest.EditGroup(state, func(g *fleet.Group) { g.TLS.Stage = fleet.TLSOn })
		}, "none"},
		"dropped at on":   {dropped(fleet.TLSOn), "TLS is at stage on" + keep + `"on"; a spec without it turns TLS off`},
		"dropped at both": {dropped(fleet.TLSBoth), "TLS is at stage both" + keep + `"both"`},
		"an instance is further": {func(state fleet.State) {
			assesstest.Redis(state, "n2").TLS.TLSMode = fleet.TLSMode{Stage: fleet.TLSBoth, Step: 1}
		},
			"redis-main-6379 on n2 is at TLS stage both"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		state.Spec.Spec.Groups[0].TLS, state.Operations = fleet.TLSOn, map[string]fleet.Operation{}
		tc.edit(state)
		checks := assess.Group(state, "main").Checks
		c := checks[slices.IndexFunc(checks, func(c fleet.Check) bool { return c.Name == assess.CheckDrift })]
		if !strings.HasPrefix(c.Seen, tc.want) || c.OK != (tc.want == "none") {
			t.Errorf("%s: %+v", name, c)
		}
	}
}
