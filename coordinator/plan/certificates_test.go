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
	goalOn := func(w fleet.State, node string) *fleet.InstanceGoal {
		return &w.Goals[node].Instances[slices.IndexFunc(w.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.Kind == fleet.KindSentinel })]
	}
	request := func(edit func(*fleet.Operation)) func(fleet.State) {
		return func(w fleet.State) {
			r := fleet.Operation{Kind: fleet.OperationFailover, Phase: fleet.OperationRunning, Groups: []string{at.Group}}
			edit(&r)
			w.Requests["r"] = r
		}
	}
	for name, tc := range map[string]struct {
		edit func(fleet.State)
		want string
	}{
		"the first that is due":  {func(fleet.State) {}, "n2"},
		"who has it keeps it":    {func(w fleet.State) { goalOn(w, "n3").Recertify = true }, "n3"},
		"until it is done":       {func(w fleet.State) { goalOn(w, "n1").Recertify = true }, "n2"},
		"a start would not help": {func(w fleet.State) { at.SentinelOn(w, "n2").Certificate.Problem = "no room" }, "n3"},
		"one is down":            {func(w fleet.State) { at.SentinelOn(w, "n1").Sentinel = nil }, ""},
		"one speaks clear":       {func(w fleet.State) { at.SentinelOn(w, "n1").Certificate = nil }, ""},
		"one is not reported":    {func(w fleet.State) { at.SentinelOn(w, "n1").ID = "other" }, ""},
		"an agent is gone":       {func(w fleet.State) { at.Edit(w, "n1", func(r *fleet.ReportRecord) { r.Alive = false }) }, ""},
		"an agent is silent": {func(w fleet.State) {
			w.Silent[fleet.QualifiedID("n1", at.ServerID())] = fleet.MissedCheck{Why: "no answer", Index: 1 << 40}
		}, ""},
		"the master is doubted":     {func(w fleet.State) { at.SentinelOn(w, "n3").Sentinel.MasterFlags = "s_down,master" }, ""},
		"it has left":               {func(w fleet.State) { goalOn(w, "n2").Assigned = fleet.Held }, ""},
		"it is to speak clear":      {func(w fleet.State) { goalOn(w, "n2").TLS.Stage = fleet.TLSBoth }, ""},
		"an operation is at work":   {request(func(*fleet.Operation) {}), ""},
		"one that has not begun":    {request(func(r *fleet.Operation) { r.Phase = fleet.OperationPending }), "n2"},
		"one that is done":          {request(func(r *fleet.Operation) { r.Phase = fleet.OperationDone }), "n2"},
		"one that is halted":        {request(func(r *fleet.Operation) { r.Halted = true }), "n2"},
		"one that is paused":        {request(func(r *fleet.Operation) { r.Paused = "ann" }), "n2"},
		"one of another group":      {request(func(r *fleet.Operation) { r.Groups = nil }), "n2"},
		"the one that waits for it": {request(func(r *fleet.Operation) { r.Kind = fleet.OperationCertify }), "n2"},
	} {
		w, goals := at.Healthy(fleet.Sentinel, 3), map[string]*fleet.Goal{}
		w.Requests, w.Silent = map[string]fleet.Operation{}, map[string]fleet.MissedCheck{}
		for node, goal := range w.Goals {
			at.SentinelOn(w, node).Certificate = &fleet.CertificateReport{Due: node != "n1"}
			for i := range goal.Instances {
				goal.Instances[i].TLS.Stage = fleet.TLSOn
			}
		}
		tc.edit(w)
		for node, goal := range w.Goals {
			goal.Instances = slices.Clone(goal.Instances)
			goals[node] = &goal
		}
		recertify(goals, w)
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
