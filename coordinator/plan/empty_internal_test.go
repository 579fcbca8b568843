package plan

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestFirstWriteOfAServingGroup checks that the first write is recorded once, and that the plan then has one update for
// each group.
func TestFirstWriteOfAServingGroup(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.Redis(state, "n1").Dataset = &fleet.Dataset{Present: true}
	rec, other := fleet.Group{ID: at.GroupID, Fresh: true}, fleet.Group{ID: "other"}
	p := Plan{Update: []fleet.Group{rec, other}}
	rec = withWritten(state, rec, &p)
	if diff := cmp.Diff([]fleet.Group{other, {ID: at.GroupID, Fresh: true, Written: true}}, p.Update); diff != "" {
		t.Error(diff)
	}
	var next Plan
	if withWritten(state, rec, &next); !next.Empty() {
		t.Errorf("it is recorded again: %+v", next.Update)
	}
}

// TestJoiningSentinelsAwaitTheFences checks that one running sentinel does not let a group's first sentinels start
// before every fence knows them.
func TestJoiningSentinelsAwaitTheFences(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.SentinelOn(state, "n1").Sentinel, at.SentinelOn(state, "n2").Sentinel = nil, nil
	goal := state.InstanceGoal("n1", at.Group, fleet.KindSentinel)
	for await, want := range map[bool]*fleet.EmptyStart{false: {Master: at.Server("n1")}, true: nil} {
		goal.Joining = &fleet.Joining{Sentinels: []string{"n1", "n2"}, Await: await}
		if diff := cmp.Diff(want, rejoinSentinels(state, goal)); diff != "" {
			t.Errorf("await %t: %s", await, diff)
		}
	}
}

func TestNoEmptyStartWithoutServers(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	goal := state.Goals["n1"]
	sentinel := &goal.Instances[1]
	sentinel.Servers = nil
	goal.Instances = goal.Instances[1:]
	allowEmptyStart(map[string]*fleet.Goal{"n1": &goal}, state, state.Groups[at.Group], true)
	if sentinel.StartEmpty != nil {
		t.Errorf("a sentinel whose goal lists no server may start with %+v", sentinel.StartEmpty)
	}
}
