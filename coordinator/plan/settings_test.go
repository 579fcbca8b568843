package plan_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestWhoseTurnItIs checks that a larger maxmemory reaches the replicas first and a smaller one the
// master, so the data fits on any server promoted meanwhile. The wait is bounded and skips
// unavailable servers.
func TestWhoseTurnItIs(t *testing.T) {
	took := func(nodes ...string) func(*fleet.State) {
		return func(w *fleet.State) {
			for _, node := range nodes {
				assesstest.Redis(*w, node).Redis.Settings = 1
			}
		}
	}
	after := func(d time.Duration) func(*fleet.State) {
		return func(w *fleet.State) { w.Now = w.Now.Add(d) }
	}
	all, replicas := []string{"n1", "n2", "n3"}, []string{"n2", "n3"}
	for name, tc := range map[string]struct {
		masterFirst bool
		edit        func(*fleet.State)
		have        []string // nodes whose goals have the new settings
	}{
		"more memory":                      {edit: func(*fleet.State) {}, have: replicas},
		"more memory, one replica took it": {edit: took("n2"), have: replicas},
		"more memory, both replicas did":   {edit: took("n2", "n3"), have: all},
		"less memory":                      {masterFirst: true, edit: func(*fleet.State) {}, have: []string{"n1"}},
		"less memory, the master took it":  {masterFirst: true, edit: took("n1"), have: all},
		"one that is away is not asked":    {edit: func(w *fleet.State) { took("n2")(w); gone(*w, "n3") }, have: all},
		"nor one that was never set up": {edit: func(w *fleet.State) {
			took("n2")(w)
			assesstest.Edit(*w, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		}, have: all},
		"nor one that does not run":         {edit: func(w *fleet.State) { took("n2")(w); assesstest.Redis(*w, "n3").State = fleet.Held }, have: all},
		"nor one that gives no answer":      {edit: func(w *fleet.State) { took("n2")(w); assesstest.Redis(*w, "n3").Redis = nil }, have: all},
		"a replica is waited for":           {edit: after(15 * time.Second), have: replicas},
		"a replica was waited for":          {edit: after(15*time.Second + 1), have: all},
		"a goal that was lost has no older": {edit: func(w *fleet.State) { delete(w.Goals, "n1") }, have: all},
		"a node that left is not waited for": {edit: func(w *fleet.State) {
			assesstest.EditGroup(*w, func(g *fleet.Group) {
				g.Members = &fleet.Membership{Change: 1, Servers: all[:2], Sentinels: all[:2], Quorum: 2, Retired: all[2:]}
			})
			*w = carryOut(*w, plan.Next(*w, counter())) // n3 still runs when n2 applies the settings
			took("n2")(w)
		}, have: all[:2]},
	} {
		t.Run(name, func(t *testing.T) {
			w := planned(t, fleet.Sentinel)
			before, after := fleet.Directives{"maxmemory": {"1gb"}}, fleet.Directives{"maxmemory": {"2gb"}}
			w.Requests = map[string]fleet.Operation{"r1": {ID: "r1", Kind: fleet.OperationSettings, Groups: []string{assesstest.Group}, Phase: fleet.OperationRunning, Since: w.Now}}
			assesstest.EditGroup(w, func(g *fleet.Group) {
				g.Settings = &fleet.Settings{Change: 1, Request: "r1", Config: after, MasterFirst: tc.masterFirst}
			})
			w = carryOut(w, plan.Next(w, counter()))
			tc.edit(&w)
			w = carryOut(w, plan.Next(w, counter()))
			var have []string
			for _, node := range all {
				for _, inst := range w.Goals[node].Instances {
					if inst.Kind != fleet.KindRedis || inst.Assigned != fleet.Running {
						continue
					}
					want := before
					if inst.Settings == 1 {
						have, want = append(have, node), after
					}
					if d := cmp.Diff(want, inst.Config); d != "" {
						t.Errorf("the directives of %s after change %d (-want +got):\n%s", node, inst.Settings, d)
					}
				}
			}
			if d := cmp.Diff(tc.have, have); d != "" {
				t.Errorf("who has them (-want +got):\n%s", d)
			}
			if p := plan.Next(w, counter()); !p.Empty() {
				t.Errorf("it does not come to rest: %+v", p)
			}
		})
	}
}

// TestARebuiltRecordKeepsTheSettings checks that servers keep their settings if the record has
// none.
func TestARebuiltRecordKeepsTheSettings(t *testing.T) {
	w := planned(t, fleet.Sentinel)
	for _, goal := range w.Goals {
		for i := range goal.Instances {
			if inst := &goal.Instances[i]; inst.Kind == fleet.KindRedis {
				inst.Settings, inst.Config = 4, fleet.Directives{"maxmemory": {"4gb"}}
			}
		}
	}
	if p := plan.Next(w, counter()); !p.Empty() {
		t.Errorf("the plan is %+v", p)
	}
}

// TestNextSettings checks that a change number exceeds all that the group has used. Otherwise a
// server would treat the change as applied.
func TestNextSettings(t *testing.T) {
	goal := func(w fleet.State, n int) { w.Goals["n2"].Instances[0].Settings = n }
	report := func(w fleet.State, n int) { assesstest.Redis(w, "n3").Redis.Settings = n }
	for name, tc := range map[string]struct {
		edit func(fleet.State)
		want int
	}{
		"the first change": {func(fleet.State) {}, 1},
		"the record names the last one": {func(w fleet.State) {
			assesstest.EditGroup(w, func(g *fleet.Group) { g.Settings = &fleet.Settings{Change: 3} })
			goal(w, 2)
			report(w, 1)
		}, 4},
		"a goal does":   {func(w fleet.State) { goal(w, 5) }, 6},
		"a server does": {func(w fleet.State) { report(w, 7) }, 8},
		"those of another group": {func(w fleet.State) {
			goal(w, 5)
			report(w, 7)
			assesstest.EditGroup(w, func(g *fleet.Group) { g.ID = "other" })
		}, 1},
		"a server does not answer": {func(w fleet.State) { assesstest.Redis(w, "n2").Redis = nil; report(w, 7) }, 8},
	} {
		t.Run(name, func(t *testing.T) {
			w := assesstest.Healthy(fleet.Sentinel, 3)
			tc.edit(w)
			if got := plan.NextSettings(w, w.Groups[assesstest.Group]); got != tc.want {
				t.Errorf("the next change is %d, want %d", got, tc.want)
			}
		})
	}
}
