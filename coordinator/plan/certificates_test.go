package plan

import (
	"slices"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWhoseTurnToRecertify(t *testing.T) {
	t.Parallel()
	goalOn := func(state fleet.State, node string) *fleet.InstanceGoal {
		return &state.Goals[node].Instances[slices.IndexFunc(state.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.Kind == fleet.KindSentinel })]
	}
	request := func(edit func(*fleet.Operation)) func(fleet.State) {
		return func(state fleet.State) {
			op := fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationRunning, Groups: []string{at.Group}}
			edit(&op)
			state.Operations["r"] = op
		}
	}
	for name, tc := range map[string]struct {
		edit func(fleet.State)
		want string
	}{
		"the first that is due":  {func(fleet.State) {}, "n2"},
		"who has it keeps it":    {func(state fleet.State) { goalOn(state, "n3").Recertify = true }, "n3"},
		"until it is done":       {func(state fleet.State) { goalOn(state, "n1").Recertify = true }, "n2"},
		"a start would not help": {func(state fleet.State) { at.SentinelOn(state, "n2").Certificate.Problem = "no room" }, "n3"},
		"one is down":            {func(state fleet.State) { at.SentinelOn(state, "n1").Sentinel = nil }, ""},
		"one speaks clear":       {func(state fleet.State) { at.SentinelOn(state, "n1").Certificate = nil }, ""},
		"one is not reported":    {func(state fleet.State) { at.SentinelOn(state, "n1").ID = "other" }, ""},
		"an agent is gone":       {func(state fleet.State) { at.Edit(state, "n1", func(r *fleet.ReportRecord) { r.Alive = false }) }, ""},
		"an agent is silent": {func(state fleet.State) {
			state.Silent[fleet.QualifiedID("n1", at.ServerID())] = fleet.MissedCheck{Why: "no answer", Index: 1 << 40}
		}, ""},
		"the master is doubted":     {func(state fleet.State) { at.SentinelOn(state, "n3").Sentinel.MasterFlags = "s_down,master" }, ""},
		"it has left":               {func(state fleet.State) { goalOn(state, "n2").Assigned = fleet.Held }, ""},
		"it is to speak clear":      {func(state fleet.State) { goalOn(state, "n2").TLS.Stage = fleet.TLSBoth }, ""},
		"an operation is at work":   {request(func(*fleet.Operation) {}), ""},
		"one that has not begun":    {request(func(op *fleet.Operation) { op.Phase = fleet.OperationPending }), "n2"},
		"one that is done":          {request(func(op *fleet.Operation) { op.Phase = fleet.OperationDone }), "n2"},
		"one that is halted":        {request(func(op *fleet.Operation) { op.Halted = true }), "n2"},
		"one that is paused":        {request(func(op *fleet.Operation) { op.Paused = "ann" }), "n2"},
		"one of another group":      {request(func(op *fleet.Operation) { op.Groups = nil }), "n2"},
		"the one that waits for it": {request(func(op *fleet.Operation) { op.Kind = fleet.OperationCertify }), "n2"},
	} {
		state, goals := at.Healthy(fleet.Sentinel, 3), map[string]*fleet.Goal{}
		state.Operations, state.Silent = map[string]fleet.Operation{}, map[string]fleet.MissedCheck{}
		for node, goal := range state.Goals {
			at.SentinelOn(state, node).Certificate = &fleet.CertificateReport{Due: node != "n1"}
			for i := range goal.Instances {
				goal.Instances[i].TLS.Stage = fleet.TLSOn
			}
		}
		tc.edit(state)
		for node, goal := range state.Goals {
			goal.Instances = slices.Clone(goal.Instances)
			goals[node] = &goal
		}
		recertify(goals, state)
		var got []string
		for node, goal := range goals {
			for _, g := range goal.Instances {
				if g.Recertify {
					got = append(got, node)
				}
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
