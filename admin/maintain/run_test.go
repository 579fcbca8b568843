package maintain

import (
	"slices"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func drain(state fleet.State, node, by string) {
	goal := state.Goals[node]
	goal.Drained = &fleet.Drain{By: by, At: state.Now}
	state.Goals[node] = goal
}

func TestContinue(t *testing.T) {
	const month = 30 * 24 * time.Hour
	hosts, job := []string{"n1", "n2", "n3"}, Job("patch", RebootAlways)
	for name, c := range map[string]struct {
		edit func(*Run, fleet.State)
		// master is where the run returns it. It was on n3, and is on n1.
		id, attempt, master string
		pending             []string
	}{
		"the same job":    {func(*Run, fleet.State) {}, "old", "first", "n3", []string{"n2", "n3"}},
		"no earlier run":  {func(r *Run, _ fleet.State) { *r = Run{Revision: 7} }, "new", "", "n1", hosts},
		"a finished run":  {func(r *Run, _ fleet.State) { r.Finished = true }, "new", "", "n1", hosts},
		"another command": {func(r *Run, _ fleet.State) { r.Job = Job("fix", RebootAlways) }, "old", "", "n3", []string{"n2", "n1", "n3"}},
		"another flag":    {func(r *Run, _ fleet.State) { r.Job = Job("patch", RebootNever) }, "old", "", "n3", []string{"n2", "n1", "n3"}},
		"a replaced host": {func(r *Run, _ fleet.State) { r.Current.Host = "n9" }, "old", "", "n3", []string{"n2", "n3"}},
		"last month's run, undrained since": {func(r *Run, _ fleet.State) { r.Updated = r.Updated.Add(-month) },
			"old", "", "n1", []string{"n2", "n1", "n3"}},
		"last month's run, still drained": {func(r *Run, state fleet.State) {
			r.Updated = r.Updated.Add(-month)
			drain(state, "n2", r.Requester("ann"))
		}, "old", "", "n3", []string{"n2", "n1", "n3"}},
	} {
		t.Run(name, func(t *testing.T) {
			state := at.Healthy(fleet.Sentinel, 3)
			last := Run{Revision: 7, Updated: state.Now.Add(-ResumeWithin), ID: "old", Job: job, Done: []string{"n1"},
				Masters: []Master{{Group: at.Group, Node: "n3"}}, Current: Visit{Host: "n2", Attempt: "first"}}
			c.edit(&last, state)
			r, _ := last.Continue("new", job, hosts, state)
			if r.Revision != 7 || r.Job != job || r.ID != c.id || r.Current.Attempt != c.attempt || r.Masters[0].Node != c.master ||
				!slices.Equal(r.Pending(hosts), c.pending) {
				t.Errorf("got %+v with %v pending", r, r.Pending(hosts))
			}
		})
	}
}

func TestOwnsDrain(t *testing.T) {
	r := Run{ID: "this"}
	again := func(code fleet.Code, after time.Duration) fleet.Operation {
		return fleet.Operation{Kind: fleet.OperationDrain, Node: "n1", Code: code, Since: at.Now().Add(after)}
	}
	for name, c := range map[string]struct {
		by    string
		other fleet.Operation
		want  bool
	}{
		"its own":                       {r.Requester("ann"), again(fleet.CodeMaintain, time.Minute), true},
		"an operator's":                 {"ann", fleet.Operation{}, false},
		"an earlier run's":              {Run{ID: "that"}.Requester("ann"), fleet.Operation{}, false},
		"repeated by an operator":       {r.Requester("ann"), again("", time.Minute), false},
		"after an operator's has ended": {r.Requester("ann"), again("", -time.Minute), true},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		drain(state, "n1", c.by)
		state.Operations = map[string]fleet.Operation{"1": c.other}
		if r.OwnsDrain(state, "n1") != c.want || r.OwnsDrain(state, "n2") {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}
