package repair

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func options(done *operation.Done, busy bool, shown time.Duration) operation.Options {
	return operation.Options{ID: func() string { return "new" }, Job: func(fleet.Request) (*operation.Done, bool) { return done, busy },
		Shown: func(string, string) time.Duration { return shown }}
}

func TestSteps(t *testing.T) {
	w := at.HealthyCluster(3, 3, 1)
	at.Layout(w).Retired = []string{"old"}
	kinds := operation.Kinds{Kind()}
	step := func(r fleet.Request, done *operation.Done, busy bool) (operation.Step, bool) {
		w.Requests = map[string]fleet.Request{r.ID: r, "a": {ID: "a", Kind: fleet.RequestRepair, Phase: fleet.RequestDone}}
		return kinds.Next(w, options(done, busy, 0))
	}
	r := New("r", "ann", w.Now, at.Group, fleet.RepairChoice{Keep: 2})
	if s, _ := step(r, nil, true); s.Job != nil || s.Requests[0].Waits == "" || kinds.Words(r) != "the cluster main is repaired" || !Kind().Brief || !Kind().KeepsSpec {
		t.Errorf("beside another job: %+v", s)
	}
	s, _ := step(r, nil, false)
	if r = s.Requests[0]; r.Phase != fleet.RequestBegun || s.Job.Task != operation.TaskRepair || s.Job.For.Cluster.Choice.Keep != 2 {
		t.Fatalf("%+v", s)
	}
	if _, due := step(r, nil, true); due {
		t.Error("it does not wait for its job")
	}
	if s, _ := step(r, nil, false); s.Job == nil {
		t.Error("the next coordinator does not do the job again")
	}
	for want, c := range map[string]struct {
		result Result
		err    string
	}{
		"false 0 nothing was wrong":    {},
		"false 1 x: y":                 {result: Result{Mended: []Finding{{What: "x", Mend: "y"}}, Retire: []string{"z"}}},
		"true 0 not mended: x":         {result: Result{Left: []Finding{{What: "x"}}}},
		"true 1 x: y; does not answer": {Result{Mended: []Finding{{What: "x", Mend: "y"}}}, "does not answer"},
	} {
		b, _ := json.Marshal(c.result)
		s, _ := step(r, &operation.Done{Result: b, Err: c.err}, false)
		end := s.Requests[0]
		if got := fmt.Sprint(end.Refused, " ", len(s.Events), " ", end.Outcome); got != want || end.Phase != fleet.RequestDone || ResultOf(end).Error != c.err || len(s.Groups) != len(c.result.Retire) {
			t.Errorf("%s, want %s: %+v", got, want, s)
		}
		if len(s.Groups) > 0 && (!slices.Equal(s.Groups[0].Cluster.Retired, []string{"old", "z"}) || len(at.Layout(w).Retired) != 1) {
			t.Errorf("retired: %v", s.Groups[0].Cluster.Retired)
		}
	}
	for _, change := range []func(*fleet.Group){func(g *fleet.Group) { g.Phase = fleet.PhaseStarting }, func(g *fleet.Group) { g.Phase, g.Cluster = fleet.PhaseServing, nil }} {
		at.EditGroup(w, change)
		if s, _ := step(r, nil, false); !s.Requests[0].Refused {
			t.Errorf("no cluster that serves: %+v", s)
		}
	}
}

func TestOwn(t *testing.T) {
	says := func(w fleet.World, shard, n int) *fleet.ClusterReport { return at.Says(w, at.Seat(w, shard, n)) }
	open := func(w fleet.World) { says(w, 1, 0).Open = set("1") }
	mended, _ := json.Marshal(Result{Mended: []Finding{{}}})
	// after has repairs before: v in vain, r refused, m mended, and o an operator's in vain.
	after := func(past string, ago time.Duration) func(fleet.World) {
		return func(w fleet.World) {
			open(w)
			w.Requests["0"] = fleet.Request{Kind: fleet.RequestRepair, Groups: []string{"other"}}
			w.Requests["00"] = fleet.Request{Kind: fleet.RequestScale, Groups: []string{at.Group}, Phase: fleet.RequestMoving}
			for i, how := range past {
				r := New(fmt.Sprint(i+1), byItself, w.Now, at.Group, fleet.RepairChoice{})
				r.Phase, r.Since, r.Refused = fleet.RequestDone, w.Now.Add(-ago), how == 'r'
				if how == 'm' || how == 'r' {
					r.Result = mended
				} else if how == 'o' {
					r.By = "ann"
				}
				w.Requests[r.ID] = r
			}
		}
	}
	for i, c := range []struct {
		harm func(fleet.World)
		due  bool
	}{
		{func(fleet.World) {}, false},
		{open, true},
		{func(w fleet.World) { says(w, 1, 1).Open = set("1") }, false},
		{func(w fleet.World) { says(w, 1, 0).Slots = set("1") }, true},
		{func(w fleet.World) { open(w); says(w, 2, 0).Slots = says(w, 2, 0).Slots.Lowest(5460) }, true},
		{func(w fleet.World) { says(w, 1, 1).Map = "other" }, true},
		{func(w fleet.World) { says(w, 1, 1).Map, says(w, 1, 1).Missing = "other", []string{"x"} }, false},
		{func(w fleet.World) { open(w); at.StopSeat(w, at.Seat(w, 2, 0)) }, false},
		{func(w fleet.World) {
			open(w)
			at.MoveSlots(w, says(w, 2, 0).Slots, 3)
			at.StopSeat(w, at.Seat(w, 2, 0))
		}, true},
		{func(w fleet.World) { open(w); at.EditGroup(w, func(g *fleet.Group) { g.Phase = fleet.PhaseStarting }) }, false},
		{func(w fleet.World) { open(w); at.EditGroup(w, func(g *fleet.Group) { g.Cluster = nil }) }, false},
		{func(w fleet.World) { open(w); w.Requests["1"] = New("1", "ann", w.Now, at.Group, fleet.RepairChoice{}) }, false},
		{func(w fleet.World) {
			open(w)
			w.Requests["1"] = fleet.Request{Kind: fleet.RequestRepair, Groups: []string{at.Group}, Result: mended}
		}, false},
		{after("vvmo", 3*time.Second), true}, {after("m", 3*time.Second-1), false},
		{after("mvr", 12*time.Second), true}, {after("mvr", 12*time.Second-1), false},
		{after("vvvvvvvv", 192*time.Second), true}, {after("vvvvvvvv", 192*time.Second-1), false},
	} {
		w := at.HealthyCluster(3, 3, 1)
		w.Requests = map[string]fleet.Request{}
		w.Spec.Spec.Groups = append([]fleet.GroupSpec{{Name: "first"}}, w.Spec.Spec.Groups...)
		c.harm(w)
		if s, due := own(w, options(nil, false, 3*time.Second)); due != c.due || due && (s.Requests[0].ID != "new" || s.Requests[0].Kind != fleet.RequestRepair) {
			t.Errorf("case %d: %v, %+v", i, due, s)
		}
		for _, o := range []operation.Options{options(nil, true, time.Hour), options(nil, false, 3*time.Second-1), {}} {
			if _, due := own(w, o); due {
				t.Errorf("case %d: beside a job, or too soon", i)
			}
		}
	}
}
