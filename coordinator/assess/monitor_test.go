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
		return func(w fleet.State) {
			r, s := fleet.Operation{Kind: fleet.OperationReshape, Phase: fleet.OperationPending, Groups: []string{at.Group}}, &w.Spec.Spec.Groups[0].Sentinel
			s.Quorum = 3
			edit(&r, s)
			w.Requests["r"] = r
		}
	}
	const all = "n1, n2 and n3"
	for name, c := range map[string]struct {
		edit func(fleet.State)
		late string
	}{
		"all have them":            {func(fleet.State) {}, ""},
		"one has not":              {func(w fleet.State) { at.SentinelOn(w, "n2").Sentinel.Change = 1 }, "n2"},
		"it is asked for":          {ask(func(*fleet.Operation, *fleet.SentinelSpec) {}), all},
		"the goals have it":        {ask(func(_ *fleet.Operation, s *fleet.SentinelSpec) { s.Quorum = 2 }), ""},
		"it goes with the members": {ask(func(_ *fleet.Operation, s *fleet.SentinelSpec) { s.Nodes = []string{"n1", "n2", "n3", "n4"} }), ""},
		"it has ended":             {ask(func(r *fleet.Operation, _ *fleet.SentinelSpec) { r.Phase = fleet.OperationDone }), ""},
		"of another group":         {ask(func(r *fleet.Operation, _ *fleet.SentinelSpec) { r.Groups = nil }), ""},
		"of another kind":          {ask(func(r *fleet.Operation, _ *fleet.SentinelSpec) { r.Kind = fleet.OperationReplace }), ""},
		"alone on its node": {func(w fleet.State) {
			at.SentinelOn(w, "n3").Sentinel.Change = 1
			w.Goals["n3"] = fleet.Goal{Instances: w.Goals["n3"].Instances[1:]}
		}, "n3"},
	} {
		w := at.Healthy(fleet.Sentinel, 3)
		for node, goal := range w.Goals {
			m := w.Spec.Spec.Groups[0].Monitor()
			goal.Instances[0].Monitor, goal.Instances[1].Monitor = &fleet.Monitor{Quorum: 2}, &m
			m.Change, at.SentinelOn(w, node).Sentinel.Change = 2, 2
		}
		c.edit(w)
		for _, check := range assess.Group(w, at.Group).Checks {
			if check.Name == assess.CheckDrift && (check.OK != (c.late == "") || !check.OK && !strings.HasSuffix(check.Seen, "sentinel on "+c.late+" yet")) {
				t.Errorf("%s: %+v", name, check)
			}
		}
	}
}

// TestAGroupThatIsToGrow checks that a group is assessed by the topology in its record, not in the
// spec.
func TestAGroupThatIsToGrow(t *testing.T) {
	w := at.Healthy(fleet.Replication, 3)
	w.Spec = at.Healthy(fleet.Sentinel, 3).Spec
	if a := assess.Group(w, at.Group); a.Topology != fleet.Replication || !assess.Verified(a) {
		t.Errorf("%s: %s", a.Topology, a.Reason)
	}
}
