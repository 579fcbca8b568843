package plan

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestGoalsOfARollout checks that a server gets the directives in its turn, and restarts only if
// they differ or a restart was requested.
func TestGoalsOfARollout(t *testing.T) {
	old, next := fleet.Directives{"io-threads": {"2"}, "hz": {"20"}}, fleet.Directives{"hz": {"30"}, "databases": {"32"}}
	stands := fleet.InstanceGoal{Config: old, Settings: 3, Restart: 2, Unset: []string{"databases", "tcp-backlog"}}
	given := &fleet.Rolling{Given: []string{"n1"}}
	for name, tc := range map[string]struct {
		settings fleet.Settings
		want     fleet.InstanceGoal
	}{
		"not its turn": {fleet.Settings{Change: 4, Config: next, Rolling: &fleet.Rolling{Given: []string{"n2"}}}, stands},
		"its turn": {fleet.Settings{Change: 4, Config: next, Rolling: given},
			fleet.InstanceGoal{Config: next, Settings: 4, Restart: 4, Unset: []string{"io-threads", "tcp-backlog"}}},
		"the same directives": {fleet.Settings{Change: 4, Config: old, Rolling: given},
			fleet.InstanceGoal{Config: old, Settings: 4, Restart: 2, Unset: stands.Unset}},
		"and a start all the same": {fleet.Settings{Change: 4, Config: old, Rolling: &fleet.Rolling{Again: true, Given: given.Given}},
			fleet.InstanceGoal{Config: old, Settings: 4, Restart: 4, Unset: stands.Unset}},
		"it has had its turn": {fleet.Settings{Change: 3, Config: old, Rolling: &fleet.Rolling{Again: true, Given: given.Given}}, stands},
		"a live change afterwards": {fleet.Settings{Change: 4, Config: next},
			fleet.InstanceGoal{Config: next, Settings: 4, Restart: 2, Unset: stands.Unset}},
	} {
		t.Run(name, func(t *testing.T) {
			has := stands
			has.Group, has.GroupID, has.Kind, has.Assigned = "g", "id", fleet.KindRedis, fleet.Running
			state := fleet.State{Goals: map[string]fleet.Goal{"n1": {Instances: []fleet.InstanceGoal{has}}}}
			var got fleet.InstanceGoal
			withSettings(&got, state, fleet.GroupSpec{}, fleet.Group{Name: "g", ID: "id", Settings: &tc.settings}, "n1")
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestARolloutWhoseRecordWasLost checks that partly rolled out directives do not spread and are
// reverted on the canary.
func TestARolloutWhoseRecordWasLost(t *testing.T) {
	old, next := fleet.Directives{"hz": {"20"}}, fleet.Directives{"io-threads": {"2"}}
	for name, tc := range map[string]struct {
		n1    fleet.InstanceGoal
		want  fleet.Directives
		unset []string
	}{
		"it had not come to n1":      {fleet.InstanceGoal{Config: old, Settings: 3}, old, []string{"io-threads"}},
		"n1 needed no start":         {fleet.InstanceGoal{Config: next, Settings: 4}, next, []string{"hz"}},
		"a live change is under way": {fleet.InstanceGoal{Config: old, Settings: 4}, next, []string{"hz"}},
	} {
		t.Run(name, func(t *testing.T) {
			state, rec := fleet.State{Goals: map[string]fleet.Goal{}}, fleet.Group{Name: "g", ID: "id"}
			for i, has := range []fleet.InstanceGoal{tc.n1, {Config: next, Settings: 4, Restart: 4, Unset: []string{"hz"}}} {
				has.Group, has.GroupID, has.Kind, has.Assigned, has.Topology = "g", "id", fleet.KindRedis, fleet.Running, fleet.Replication
				has.Servers = []fleet.Member{{Node: "gone"}, {Node: "n1"}, {Node: "n2"}}
				state.Goals[has.Servers[i+1].Node] = fleet.Goal{Epoch: uint64(i + 1), Instances: []fleet.InstanceGoal{has}}
			}
			var got fleet.InstanceGoal
			withSettings(&got, state, DeployedSpec(state, fleet.GroupSpec{Name: "g"}, rec), rec, "n2")
			if diff := cmp.Diff(fleet.InstanceGoal{Config: tc.want, Settings: 4, Restart: 4, Unset: tc.unset}, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestRepairsBeforeAServersTurn checks that a waiting server gets only the directives that can repair the failed check,
// and never a maxmemory that would evict keys.
func TestRepairsBeforeAServersTurn(t *testing.T) {
	config := func(maxmemory, maxclients, hz string) fleet.Directives {
		return fleet.Directives{"maxmemory": {maxmemory}, "maxclients": {maxclients}, "hz": {hz}}
	}
	const current, unused = 3, 4 // change numbers
	old := config("2gb", "100", "10")
	for name, tc := range map[string]struct {
		next, want fleet.Directives
		change     int
	}{
		"more memory":                  {config("4gb", "100", "20"), config("4gb", "100", "10"), unused},
		"less memory and more clients": {config("1gb", "200", "20"), config("2gb", "200", "10"), unused},
		"nothing that repairs":         {config("2gb", "100", "20"), old, current},
	} {
		got := fleet.InstanceGoal{Config: old, Settings: current}
		rolling := &fleet.Rolling{Failed: []string{assess.CheckWritable}}
		withRepairs(&got, fleet.Settings{Change: unused + 1, Config: tc.next, Rolling: rolling})
		if diff := cmp.Diff(fleet.InstanceGoal{Config: tc.want, Settings: tc.change}, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestRolloutRestartsListedSentinels checks that a sentinel restarts once the rollout tells it to move to its new unit.
func TestRolloutRestartsListedSentinels(t *testing.T) {
	g := newRollingGroup(func(g rollingGroup) { g.settings.Rolling.Sentinels = []string{"n2"} })
	for _, goal := range Next(g.State, func() string { return "id" }).Goals {
		g.Goals[goal.Node] = goal
	}
	for node, want := range map[string]int{"n1": 0, "n2": rollingChange, "n3": 0} {
		if got := g.InstanceGoal(node, "main", fleet.KindSentinel).Restart; got != want {
			t.Errorf("the sentinel on %s has restart number %d, want %d", node, got, want)
		}
	}
}
