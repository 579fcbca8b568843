package plan_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// marksAfter plans with op as the only operation and returns the drains and preferences in the
// goals.
func marksAfter(state fleet.State, op fleet.Operation) string {
	state.Operations = map[string]fleet.Operation{"r": op}
	for _, g := range plan.Next(state, func() string { return "new" }).Goals {
		state.Goals[g.Node] = g
	}
	var marks []string
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		if d := state.Goals[node].Drained; d != nil {
			marks = append(marks, node+" by "+d.By)
		}
		for _, g := range state.Goals[node].Instances {
			if g.Drained {
				marks = append(marks, fmt.Sprint(node, " drained ", g.Kind))
			}
			if g.Preferred {
				marks = append(marks, fmt.Sprint(node, " preferred ", g.Kind))
			}
		}
	}
	return strings.Join(marks, ", ")
}

// TestMarks checks that a preference lasts as long as its operation, and a drain until an undrain.
func TestMarks(t *testing.T) {
	const drained = "n2 by ann, n2 drained redis, n2 drained sentinel"
	state, main := assesstest.Healthy(fleet.Sentinel, 3), []string{assesstest.Group}
	for i, step := range []struct {
		op   fleet.Operation
		want string
	}{
		{fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationPending, To: "n3", Groups: main}, ""},
		{fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationSteering, To: "n3", Groups: []string{"other"}}, ""},
		{fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationSteering, To: "n3", Groups: main}, "n3 preferred redis"},
		{fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationRunning, To: "n3", Groups: main}, "n3 preferred redis"},
		{fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationDone, To: "n3", Groups: main}, ""},
		{fleet.Operation{Kind: fleet.OperationUndrain, Phase: fleet.OperationRunning, Node: "n9"}, ""},
		{fleet.Operation{Kind: fleet.OperationDrain, Phase: fleet.OperationPending, Node: "n2"}, ""},
		{fleet.Operation{Kind: fleet.OperationDrain, Phase: fleet.OperationRunning, Node: "n2", By: "ann"}, drained},
		{fleet.Operation{Kind: fleet.OperationDrain, Phase: fleet.OperationRunning, Node: "n2", By: "bob"}, drained},
		{fleet.Operation{}, drained},
		{fleet.Operation{Kind: fleet.OperationUndrain, Phase: fleet.OperationRunning, Node: "n2"}, ""},
		{fleet.Operation{Kind: fleet.OperationDrain, Phase: fleet.OperationRunning, Node: "n4", By: "ann"}, "n4 by ann"}, // n4 runs nothing
		{fleet.Operation{}, "n4 by ann"},
	} {
		if got := marksAfter(state, step.op); got != step.want {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
}

// TestNoElectionAlongsideADrainedNode checks that a new group waits for a drained node and reports
// why.
func TestNoElectionAlongsideADrainedNode(t *testing.T) {
	state := assesstest.Fresh(fleet.Sentinel, 3)
	state.Goals["n2"] = fleet.Goal{Node: "n2", Drained: &fleet.Drain{}}
	p, a := plan.Next(state, func() string { return "new" }), assess.Group(state, assesstest.Group)
	if len(p.Create) > 0 || !strings.Contains(a.Reason, "it is drained; run redfleet undrain n2") {
		t.Errorf("%+v: %s", p.Create, a.Reason)
	}
}

// TestPurgeIsAskedFor checks that goals request a purge only on nodes with data of a removed group,
// and only while the operation runs.
func TestPurgeIsAskedFor(t *testing.T) {
	for name, tc := range map[string]struct {
		group string
		phase fleet.OperationPhase
		want  int
	}{"at work": {"old", fleet.OperationRunning, 1}, "not begun": {"old", fleet.OperationPending, 0}, "it is there again": {assesstest.Group, fleet.OperationRunning, 0}} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		assesstest.Edit(state, "n2", func(r *fleet.ReportRecord) {
			r.Report.Instances = append(r.Report.Instances, fleet.InstanceReport{ID: fleet.NewInstanceID(fleet.KindRedis, tc.group, 7000), Group: tc.group, Dataset: &fleet.Dataset{Present: true}})
		})
		marksAfter(state, fleet.Operation{ID: "r", Kind: fleet.OperationPurge, Phase: tc.phase, Groups: []string{tc.group}, Since: state.Now})
		got := state.Goals["n2"].Purge
		if len(got) != tc.want || len(state.Goals["n1"].Purge) > 0 || tc.want > 0 && got[0] != (fleet.Purge{Group: "old", Request: "r", Until: state.Now.Add(fleet.PurgeTimeout)}) {
			t.Errorf("%s: n2 is to purge %v", name, got)
		}
	}
}

// TestPreferenceIsRenewed checks that the goal of a switchover's target changes well before the preference expires, and
// not with every plan.
func TestPreferenceIsRenewed(t *testing.T) {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	op := fleet.Operation{ID: "r", Kind: fleet.OperationFailover, Phase: fleet.OperationSteering, Favored: "n3",
		Groups: []string{assesstest.Group}, Since: state.Now}
	roundAfter := func(d time.Duration) string {
		state.Now = op.Since.Add(d)
		marksAfter(state, op)
		return state.InstanceGoal("n3", assesstest.Group, fleet.KindRedis).PreferredRound
	}
	first, soon, later := roundAfter(0), roundAfter(time.Second), roundAfter(fleet.PreferenceTimeout/2)
	if first == "" || soon != first || later == first {
		t.Errorf("the rounds are %q, %q and %q", first, soon, later)
	}
}
