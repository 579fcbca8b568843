package drain_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestNoDrainAtAStandby(t *testing.T) {
	for phase, why := range map[fleet.Phase]string{
		fleet.PhaseServing:  "main: this is not the active site, so there is no master to move; the other servers keep running without this node",
		fleet.PhaseStarting: "main: the group is not serving yet",
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 2, State: fleet.SiteStandby})
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Phase = phase })
		want(t, strings.Join(drain.Refusals(state, "n2", nil), "; "), why)
	}
}

// TestUndrainAtAStandby checks that undrain waits only for the node's own server, and only if the
// other site is streaming.
func TestUndrainAtAStandby(t *testing.T) {
	const back = "n2 is back in service"
	for name, tc := range map[string]struct {
		cut    string
		server fleet.InstanceState
		want   string
	}{
		"all are in sync":        {"", fleet.Running, back},
		"its server is not":      {"n2", fleet.Running, "main: the server on n2 is not in sync yet"},
		"another one is not":     {"n3", fleet.Running, back},
		"the other site is gone": {"n1 n2 n3", fleet.Running, back},
		"it is to run no server": {"n2", fleet.Held, back},
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 2, State: fleet.SiteStandby})
		state.Goals["n2"].Instances[0].Assigned = tc.server
		for node := range strings.FieldsSeq(tc.cut) {
			assesstest.Redis(state, node).Site.Link = false
		}
		op := operation.New("r01", "ann", state.Now, fleet.OperationUndrain, nil)
		op.Node, op.Phase, op.Since, op.Within = "n2", fleet.OperationRunning, state.Now, fleet.Duration(deadline)
		kind, _ := drain.Kinds().Of(op.Kind)
		s, _ := kind.Next(state, op, operation.Options{})
		if got := s.Operations[0].Waits + s.Operations[0].Outcome; got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
