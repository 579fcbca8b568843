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
		return func(state *fleet.State) {
			for _, node := range nodes {
				assesstest.Redis(*state, node).Redis.Settings = 1
			}
		}
	}
	after := func(d time.Duration) func(*fleet.State) {
		return func(state *fleet.State) { state.Now = state.Now.Add(d) }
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
		"one that is away is not asked":    {edit: func(state *fleet.State) { took("n2")(state); gone(*state, "n3") }, have: all},
		"nor one that was never set up": {edit: func(state *fleet.State) {
			took("n2")(state)
			assesstest.Edit(*state, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		}, have: all},
		"nor one that does not run":         {edit: func(state *fleet.State) { took("n2")(state); assesstest.Redis(*state, "n3").State = fleet.Held }, have: all},
		"nor one that gives no answer":      {edit: func(state *fleet.State) { took("n2")(state); assesstest.Redis(*state, "n3").Redis = nil }, have: all},
		"a replica is waited for":           {edit: after(15 * time.Second), have: replicas},
		"a replica was waited for":          {edit: after(15*time.Second + 1), have: all},
		"a goal that was lost has no older": {edit: func(state *fleet.State) { delete(state.Goals, "n1") }, have: all},
		"a node that left is not waited for": {edit: func(state *fleet.State) {
			assesstest.EditGroup(*state, func(g *fleet.Group) {
				g.Members = &fleet.Membership{Change: 1, Servers: all[:2], Sentinels: all[:2], Quorum: 2, Retired: all[2:]}
			})
			*state = carryOut(*state, plan.Next(*state, counter())) // n3 still runs when n2 applies the settings
			took("n2")(state)
		}, have: all[:2]},
	} {
		t.Run(name, func(t *testing.T) {
			state := planned(t, fleet.Sentinel)
			before, after := fleet.Directives{"maxmemory": {"1gb"}}, fleet.Directives{"maxmemory": {"2gb"}}
			state.Operations = map[string]fleet.Operation{"r1": {ID: "r1", Kind: fleet.OperationSettings, Groups: []string{assesstest.Group}, Phase: fleet.OperationRunning, Since: state.Now}}
			assesstest.EditGroup(state, func(g *fleet.Group) {
				g.Settings = &fleet.Settings{Change: 1, Request: "r1", Config: after, MasterFirst: tc.masterFirst}
			})
			state = carryOut(state, plan.Next(state, counter()))
			tc.edit(&state)
			state = carryOut(state, plan.Next(state, counter()))
			var have []string
			for _, node := range all {
				for _, inst := range state.Goals[node].Instances {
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
			if p := plan.Next(state, counter()); !p.Empty() {
				t.Errorf("it does not come to rest: %+v", p)
			}
		})
	}
}

// TestARebuiltRecordKeepsTheSettings checks that servers keep their settings if the record has
// none.
func TestARebuiltRecordKeepsTheSettings(t *testing.T) {
	state := planned(t, fleet.Sentinel)
	for _, goal := range state.Goals {
		for i := range goal.Instances {
			if inst := &goal.Instances[i]; inst.Kind == fleet.KindRedis {
				inst.Settings, inst.Config = 4, fleet.Directives{"maxmemory": {"4gb"}}
			}
		}
	}
	if p := plan.Next(state, counter()); !p.Empty() {
		t.Errorf("the plan is %+v", p)
	}
}

// TestNextSettings checks that a change number exceeds all that the group has used. Otherwise a
// server would treat the change as applied.
func TestNextSettings(t *testing.T) {
	goal := func(state fleet.State, n int) { state.Goals["n2"].Instances[0].Settings = n }
	report := func(state fleet.State, n int) { assesstest.Redis(state, "n3").Redis.Settings = n }
	for name, tc := range map[string]struct {
		edit func(fleet.State)
		want int
	}{
		"the first change": {func(fleet.State) {}, 1},
		"the record names the last one": {func(state fleet.State) {
			assesstest.EditGroup(state, func(g *fleet.Group) { g.Settings = &fleet.Settings{Change: 3} })
			goal(state, 2)
			report(state, 1)
		}, 4},
		"a goal does":   {func(state fleet.State) { goal(state, 5) }, 6},
		"a server does": {func(state fleet.State) { report(state, 7) }, 8},
		"those of another group": {func(state fleet.State) {
			goal(state, 5)
			report(state, 7)
			assesstest.EditGroup(state, func(g *fleet.Group) { g.ID = "other" })
		}, 1},
		"a server does not answer": {func(state fleet.State) { assesstest.Redis(state, "n2").Redis = nil; report(state, 7) }, 8},
	} {
		t.Run(name, func(t *testing.T) {
			state := assesstest.Healthy(fleet.Sentinel, 3)
			tc.edit(state)
			if got := plan.NextSettings(state, state.Groups[assesstest.Group]); got != tc.want {
				t.Errorf("the next change is %d, want %d", got, tc.want)
			}
		})
	}
}
