package health_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

const server fleet.InstanceID = "redis-main-6379"

// threeServers returns a fleet in which n1 to n3 each run a server of the group main.
func threeServers() fleet.State {
	state := fleet.State{
		Groups: map[string]fleet.Group{"main": {Name: "main", ID: "current"}},
		Goals:  map[string]fleet.Goal{}, Reports: map[string]fleet.ReportRecord{}, Silent: map[string]fleet.MissedCheck{},
	}
	for _, node := range []string{"n1", "n2", "n3"} {
		goal := fleet.InstanceGoal{ID: server, Group: "main", GroupID: "current", Assigned: fleet.Running}
		report := fleet.InstanceReport{ID: server, GroupID: "current", State: fleet.Running}
		state.Goals[node] = fleet.Goal{Instances: []fleet.InstanceGoal{goal}}
		state.Reports[node] = fleet.ReportRecord{Alive: true, Index: 10, Report: fleet.Report{Instances: []fleet.InstanceReport{report}}}
	}
	return state
}

func nodesOf(members []health.Member) (nodes []string) {
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

func TestMembers(t *testing.T) {
	t.Parallel()
	all, withoutN2 := []string{"n1", "n2", "n3"}, []string{"n1", "n3"}
	for name, tc := range map[string]struct {
		goalOnN2             func(*fleet.InstanceGoal)
		noRecord             bool
		wantGroup, wantFleet []string
	}{
		"a healthy group":               {func(*fleet.InstanceGoal) {}, false, all, all},
		"another group":                 {func(g *fleet.InstanceGoal) { g.Group, g.GroupID = "more", "other" }, false, withoutN2, all},
		"an earlier group of that name": {func(g *fleet.InstanceGoal) { g.GroupID = "earlier" }, false, withoutN2, all},
		"a group without a record":      {func(g *fleet.InstanceGoal) { g.GroupID = "earlier" }, true, all, all},
		"an instance that is to stop":   {func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, false, withoutN2, withoutN2},
	} {
		state := threeServers()
		tc.goalOnN2(&state.Goals["n2"].Instances[0])
		if tc.noRecord {
			clear(state.Groups)
		}
		if got := nodesOf(health.Members(state, "main")); !slices.Equal(got, tc.wantGroup) {
			t.Errorf("%s: the group has members on %q, want %q", name, got, tc.wantGroup)
		}
		if got := nodesOf(health.AllMembers(state)); !slices.Equal(got, tc.wantFleet) {
			t.Errorf("%s: the fleet has members on %q, want %q", name, got, tc.wantFleet)
		}
	}
}

func TestHowFarAReportIsTrusted(t *testing.T) {
	t.Parallel()
	type trust struct{ online, reported, inSession, current, running bool }
	full := trust{online: true, reported: true, inSession: true, current: true, running: true}
	report := func(state fleet.State) *fleet.InstanceReport { return &state.Reports["n2"].Report.Instances[0] }
	missCheckAt := func(index uint64) func(fleet.State) {
		return func(state fleet.State) {
			state.Silent[fleet.QualifiedID("n2", server)] = fleet.MissedCheck{Why: "no response", Index: index}
		}
	}
	for name, tc := range map[string]struct {
		edit func(fleet.State)
		want trust
	}{
		"a running instance": {func(fleet.State) {}, full},
		"a stopped instance": {func(state fleet.State) { report(state).State = fleet.Held },
			trust{online: true, reported: true, inSession: true, current: true}},
		"another group's directory":       {func(state fleet.State) { report(state).GroupID = "earlier" }, full},
		"an unresponsive node":            {missCheckAt(11), trust{reported: true, inSession: true}},
		"a report after the missed check": {missCheckAt(9), full},
		"a dead agent": {func(state fleet.State) { state.Reports["n2"] = fleet.ReportRecord{Report: state.Reports["n2"].Report} },
			trust{reported: true}},
		"an unreadable report": {func(state fleet.State) { state.Reports["n2"] = fleet.ReportRecord{Alive: true, Problem: "damaged"} },
			trust{online: true}},
		"a report of another port": {func(state fleet.State) { report(state).ID = "redis-main-6380" }, trust{online: true}},
		"no report":                {func(state fleet.State) { delete(state.Reports, "n2") }, trust{}},
	} {
		state := threeServers()
		tc.edit(state)
		for _, o := range []health.Observation{health.Observe(state, "n2", server), health.Members(state, "main")[1].Observation} {
			got := trust{o.Online(), o.Reported() != nil, o.InSession() != nil, o.Current() != nil, o.Running() != nil}
			if got != tc.want || health.IsOnline(state, "n2") != tc.want.online {
				t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
			}
			if (o.Last.ID == server) != tc.want.reported {
				t.Errorf("%s: the last report is of %q", name, o.Last.ID)
			}
		}
	}
}
