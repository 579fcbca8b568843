package assess_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestDriftOfChangedSentinelSettings checks that the drift check fails until every running sentinel
// has the applied settings.
func TestDriftOfChangedSentinelSettings(t *testing.T) {
	ask := func(edit func(*fleet.Operation, *fleet.SentinelSpec)) func(fleet.State) {
		return func(state fleet.State) {
			op, s := fleet.Operation{Kind: fleet.OperationReshape, Phase: fleet.OperationPending, Groups: []string{at.Group}}, &state.Spec.Spec.Groups[0].Sentinel
			s.Quorum = 3
			edit(&op, s)
			state.Operations["r"] = op
		}
	}
	const all = "n1, n2 and n3"
	for name, c := range map[string]struct {
		edit func(fleet.State)
		late string
	}{
		"all have them":            {func(fleet.State) {}, ""},
		"one has not":              {func(state fleet.State) { at.SentinelOn(state, "n2").Sentinel.Change = 1 }, "n2"},
		"it is asked for":          {ask(func(*fleet.Operation, *fleet.SentinelSpec) {}), all},
		"the goals have it":        {ask(func(_ *fleet.Operation, s *fleet.SentinelSpec) { s.Quorum = 2 }), ""},
		"it goes with the members": {ask(func(_ *fleet.Operation, s *fleet.SentinelSpec) { s.Nodes = []string{"n1", "n2", "n3", "n4"} }), ""},
		"it has ended":             {ask(func(op *fleet.Operation, _ *fleet.SentinelSpec) { op.Phase = fleet.OperationDone }), ""},
		"of another group":         {ask(func(op *fleet.Operation, _ *fleet.SentinelSpec) { op.Groups = nil }), ""},
		"of another kind":          {ask(func(op *fleet.Operation, _ *fleet.SentinelSpec) { op.Kind = fleet.OperationReplace }), ""},
		"alone on its node": {func(state fleet.State) {
			at.SentinelOn(state, "n3").Sentinel.Change = 1
			state.Goals["n3"] = fleet.Goal{Instances: state.Goals["n3"].Instances[1:]}
		}, "n3"},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		for node, goal := range state.Goals {
			m := state.Spec.Spec.Groups[0].Monitor()
			goal.Instances[0].Monitor, goal.Instances[1].Monitor = &fleet.Monitor{Quorum: 2}, &m
			m.Change, at.SentinelOn(state, node).Sentinel.Change = 2, 2
		}
		c.edit(state)
		for _, check := range assess.Group(state, at.Group).Checks {
			if check.Name == assess.CheckDrift && (check.OK != (c.late == "") || !check.OK && !strings.HasSuffix(check.Seen, "sentinel on "+c.late+" yet")) {
				t.Errorf("%s: %+v", name, check)
			}
		}
	}
}

// TestAGroupThatIsToGrow checks that a group is assessed by the topology in its record, not in the
// spec.
func TestAGroupThatIsToGrow(t *testing.T) {
	state := at.Healthy(fleet.Replication, 3)
	state.Spec = at.Healthy(fleet.Sentinel, 3).Spec
	if a := assess.Group(state, at.Group); a.Topology != fleet.Replication || !assess.Verified(a) {
		t.Errorf("%s: %s", a.Topology, a.Reason)
	}
}
