package plan

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// TestAdoptionIsNoElection checks that a group marked for adoption gets no election and no goals
// while it differs from what the operator confirmed.
func TestAdoptionIsNoElection(t *testing.T) {
	state := fleet.State{
		Spec: &fleet.SpecRecord{
			Spec:  fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1"}}}},
			Adopt: map[string]fleet.Adoption{"main": {Instances: []fleet.AdoptedInstance{{Node: "n1", Kind: fleet.KindRedis}}}},
		},
		Control: &fleet.Control{FleetID: "f"},
		Reports: map[string]fleet.ReportRecord{"n1": {Alive: true, Report: fleet.Report{Node: "n1", Address: "192.0.2.1",
			Engines: []fleet.EngineReport{{Name: "redis", Version: "7.0.15"}}}}},
	}
	mint := func() string { return "id" }
	if p := Next(state, mint); len(p.Create)+len(p.Goals) > 0 {
		t.Errorf("a group that is not as it was shown: %+v", p)
	}
	state.Spec.Adopt = nil
	if p := Next(state, mint); len(p.Create) != 1 {
		t.Errorf("without the mark it is elected as ever: %+v", p)
	}
}

// TestAdoptedGoals checks that the goals of an adopted group record each instance's origin, keep
// the sentinel IDs and carry no seed.
func TestAdoptedGoals(t *testing.T) {
	marks := &fleet.Adoption{Instances: []fleet.AdoptedInstance{
		{Node: "n1", Kind: fleet.KindRedis, From: fleet.Origin{Unit: "redis-server.service", Dir: "/var/lib/redis"}},
		{Node: "n1", Kind: fleet.KindSentinel, MyID: "own", From: fleet.Origin{Unit: "redis-sentinel.service"}},
	}}
	state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Report: fleet.Report{Node: "n1", Address: "192.0.2.1"}},
		"n2": {Report: fleet.Report{Node: "n2", Address: "192.0.2.2"}}}}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1", "n2"},
		Sentinel: fleet.SentinelSpec{Open: true}}}}.WithDefaults()
	goals := map[string]*fleet.Goal{}
	if !addGroup(goals, state, spec.Groups[0], fleet.Group{ID: "g", Name: "main", Phase: fleet.PhaseServing, Adopted: marks}) {
		t.Fatal("no goals")
	}
	server, watcher, other := goals["n1"].Instances[0], goals["n1"].Instances[1], goals["n2"].Instances[0]
	if server.Adopted == nil || server.Adopted.Unit != "redis-server.service" || watcher.Adopted == nil || other.Adopted != nil {
		t.Errorf("adopted: %+v, %+v, %+v", server.Adopted, watcher.Adopted, other.Adopted)
	}
	if m, _ := server.SentinelOn("n1"); m.ID != "own" || server.Seed != nil || !server.Monitor.Open {
		t.Errorf("sentinel %+v, seed %+v, monitor %+v", m, server.Seed, server.Monitor)
	}
	if m, _ := server.SentinelOn("n2"); m.ID != sentinel.ID("g", "n2") {
		t.Errorf("the id of a sentinel that was not adopted: %+v", m)
	}
}

// TestMoveIsPermanent checks that the goal records when an adopted instance runs under redfleet,
// because another host may later take the node's name.
func TestMoveIsPermanent(t *testing.T) {
	t.Parallel()
	in := fleet.InstanceReport{GroupID: "g", Kind: fleet.KindRedis, State: fleet.Running, Moved: true}
	for name, tc := range map[string]struct {
		edit func(*fleet.InstanceReport)
		want bool
	}{
		"it has moved":     {func(*fleet.InstanceReport) {}, true},
		"it has not":       {func(i *fleet.InstanceReport) { i.Moved = false }, false},
		"it is down":       {func(i *fleet.InstanceReport) { i.State = fleet.Held }, false},
		"another group's":  {func(i *fleet.InstanceReport) { i.GroupID = "h" }, false},
		"its sentinel has": {func(i *fleet.InstanceReport) { i.Kind = fleet.KindSentinel }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := in
			tc.edit(&in)
			state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Report: fleet.Report{Instances: []fleet.InstanceReport{in}}}}}
			rec := fleet.Group{ID: "g", Adopted: &fleet.Adoption{Instances: []fleet.AdoptedInstance{{Node: "n1", Kind: fleet.KindRedis, From: fleet.Origin{Unit: "u"}}}}}
			var p Plan
			now := withMoved(state, rec, &p)
			if originOf(now, "n1", fleet.KindRedis).Moved != tc.want || (len(p.Update) == 1) != tc.want || rec.Adopted.Instances[0].From.Moved {
				t.Errorf("the goal is %+v; written: %+v", originOf(now, "n1", fleet.KindRedis), p.Update)
			}
			p = Plan{}
			if withMoved(state, now, &p); len(p.Update) > 0 {
				t.Errorf("written twice: %+v", p.Update)
			}
		})
	}
}

// TestUnmoved checks that an adopted instance blocks changes only while a responsive agent may still run it under its
// original unit.
func TestUnmoved(t *testing.T) {
	t.Parallel()
	id := fleet.NewInstanceID(fleet.KindRedis, "main", 6379)
	under := []fleet.InstanceReport{{ID: id, Under: "redis.service"}}
	for name, tc := range map[string]struct {
		instances                    []fleet.InstanceReport
		moved, dead, silent, blocked bool
	}{
		"under its original unit":   {instances: under, blocked: true},
		"not reported yet":          {blocked: true},
		"under redfleet's unit":     {instances: []fleet.InstanceReport{{ID: id}}},
		"recorded as moved":         {moved: true},
		"its agent is offline":      {instances: under, dead: true},
		"its agent is unresponsive": {instances: under, silent: true},
	} {
		was := fleet.AdoptedInstance{Node: "n1", Kind: fleet.KindRedis, Addr: fleet.Addr{Port: 6379},
			From: fleet.Origin{Unit: "redis.service", Moved: tc.moved}}
		state := fleet.State{
			Groups:  map[string]fleet.Group{"main": {Adopted: &fleet.Adoption{Instances: []fleet.AdoptedInstance{was}}}},
			Reports: map[string]fleet.ReportRecord{"n1": {Alive: !tc.dead, Report: fleet.Report{Instances: tc.instances}}},
		}
		if tc.silent {
			state.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n1", id): {Why: "is not responding"}}
		}
		if why := Unmoved(state, "main"); (why != "") != tc.blocked {
			t.Errorf("%s: Unmoved = %q, want blocked=%t", name, why, tc.blocked)
		}
	}
}

// TestAdoptionAwaitsItsTurn checks that no group is created while its adoption is paused or has not
// begun.
func TestAdoptionAwaitsItsTurn(t *testing.T) {
	for name, tc := range map[string]struct {
		kind          fleet.OperationKind
		phase         fleet.OperationPhase
		group, paused string
		created       int
	}{
		"not begun":           {fleet.OperationAdopt, fleet.OperationPending, "main", "", 0},
		"begun":               {fleet.OperationAdopt, fleet.OperationRunning, "main", "", 1},
		"paused":              {fleet.OperationAdopt, fleet.OperationRunning, "main", "me", 0},
		"an earlier one":      {fleet.OperationAdopt, fleet.OperationDone, "main", "me", 1},
		"another group's":     {fleet.OperationAdopt, fleet.OperationPending, "other", "", 1},
		"one of another kind": {fleet.OperationReplace, fleet.OperationPending, "main", "", 1},
	} {
		state := adopttest.Group("1", "2", "3")
		rec := adopt.Record(nil, "shop", adopt.Find(state, adopt.Ask{Fleet: "shop", Group: "main"}), "sealed")
		state.Spec, state.Operations = &rec, map[string]fleet.Operation{"a": {ID: "a", Kind: tc.kind, Phase: tc.phase, Groups: []string{tc.group}, Paused: tc.paused}}
		if p := Next(state, func() string { return "id" }); len(p.Create) != tc.created {
			t.Errorf("%s: %d records are made, want %d", name, len(p.Create), tc.created)
		}
	}
}

// TestAdoptionAwaitsItsOwnTurn checks that another group's operation does not unblock an adoption.
func TestAdoptionAwaitsItsOwnTurn(t *testing.T) {
	other := fleet.Operation{Kind: fleet.OperationAdopt, Phase: fleet.OperationRunning, Groups: []string{"other"}}
	own := fleet.Operation{Kind: fleet.OperationAdopt, Phase: fleet.OperationRunning, Groups: []string{"main"}, Paused: "by an operator"}
	if !awaitsTurn(fleet.State{Operations: map[string]fleet.Operation{"other": other, "own": own}}, "main") {
		t.Error("a paused adoption continues, since that of another group has begun")
	}
}

// TestAdoptedHostname checks that a node keeps the name that it was adopted with, unless it reports its own.
func TestAdoptedHostname(t *testing.T) {
	at := func(host string) fleet.Addr { return fleet.Addr{Host: host, Port: 6379} }
	rec := fleet.Group{ID: "g", Name: "main", Phase: fleet.PhaseServing, Adopted: &fleet.Adoption{
		Instances: []fleet.AdoptedInstance{
			{Node: "n1", Kind: fleet.KindRedis, Addr: at("one.example")}, {Node: "n2", Kind: fleet.KindRedis, Addr: at("two.example")}},
		Shared: &fleet.Shared{Sentinels: []fleet.Member{{Node: "n3", Addr: at("three.example")}}},
	}}
	state := fleet.State{Goals: map[string]fleet.Goal{}, Reports: map[string]fleet.ReportRecord{
		"n1": {Report: fleet.Report{Address: "192.0.2.1"}},
		"n2": {Report: fleet.Report{Address: "192.0.2.2", Hostname: "configured.example"}},
		"n3": {Report: fleet.Report{Address: "192.0.2.3"}},
	}}
	check := func(announce, want string) {
		t.Helper()
		g := fleet.Spec{Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1", "n2"},
			Sentinel: fleet.SentinelSpec{Nodes: []string{"n1", "n2", "n3"}, Announce: announce}}}}.WithDefaults().Groups[0]
		goals := map[string]*fleet.Goal{}
		if !addGroup(goals, state, g, rec) {
			t.Fatal("no goals")
		}
		got := ""
		for _, node := range g.Sentinel.Nodes {
			got, state.Goals[node] = got+" "+goals[node].Instances[0].Addr.Host, *goals[node]
		}
		if got[1:] != want {
			t.Errorf("the hosts are%s, want %s", got, want)
		}
	}
	check(fleet.AnnounceHostname, "one.example configured.example three.example")
	rec.Adopted.Shared = nil
	check(fleet.AnnounceHostname, "one.example configured.example three.example")
	check(fleet.AnnounceAddress, "192.0.2.1 192.0.2.2 192.0.2.3")
}

// TestSettingsAppliedBeforeAdoption checks that directives that were applied while the adoption was waiting become the
// group's first settings change.
func TestSettingsAppliedBeforeAdoption(t *testing.T) {
	for _, applied := range []bool{false, true} {
		state := adopttest.Group("1", "2", "3")
		rec := adopt.Record(nil, "shop", adopt.Find(state, adopt.Ask{Fleet: "shop", Group: "main"}), "sealed")
		if state.Spec = &rec; applied {
			rec.Spec.Groups[0].Config = fleet.Directives{"hz": {"77"}}
		}
		p := Next(state, func() string { return "id" })
		if len(p.Create) != 1 {
			t.Fatalf("applied %t: the group is not adopted: %+v", applied, p)
		}
		s := p.Create[0].Settings
		if (s != nil) != applied || s != nil && (s.Change != 1 || s.Config.Value("hz") != "77") {
			t.Errorf("applied %t: the settings are %+v", applied, s)
		}
	}
}
