package agent

import (
	"context"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/agent/watch"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestForgetRoles checks that a recreated group is not mistaken for a change of master.
func TestForgetRoles(t *testing.T) {
	goal := func(group string) fleet.Goal {
		return fleet.Goal{Instances: []fleet.InstanceGoal{{ID: "redis-main-6379", GroupID: group}}}
	}
	first := goal("g1")
	for name, c := range map[string]struct {
		next fleet.Goal
		kept bool
	}{"the same group": {first, true}, "made again": {goal("g2"), false}, "removed": {fleet.Goal{}, false}} {
		a := &agent{goal: &first}
		in := a.instances.Of("redis-main-6379")
		in.lastRole, in.lastMaster = fleet.RoleReplica, fleet.Addr{Host: "10.0.0.1", Port: 6379}
		a.forgetRoles(c.next)
		if (in.lastRole != "") != c.kept || (in.lastMaster != fleet.Addr{}) != c.kept {
			t.Errorf("%s: %v, %v", name, in.lastRole, in.lastMaster)
		}
	}
}

// TestAGoalThatAnOlderAgentKept checks that an upgraded agent accepts the goal in Consul even if
// its epoch is unchanged. An agent stores goals without the fields it does not know, here
// Removed and Settings.
func TestAGoalThatAnOlderAgentKept(t *testing.T) {
	store, err := state.Open(t.TempDir())
	errtest.Must(t, err)
	log := logrus.New()
	log.SetOutput(io.Discard)
	goal := func(removed bool, settings int) fleet.Goal {
		return fleet.Goal{Format: fleet.Format, FleetID: "f", Node: "n1", Epoch: 7, Instances: []fleet.InstanceGoal{
			{ID: "redis-main-6379", Group: "main", GroupID: "g", Kind: fleet.KindRedis, Assigned: fleet.Held, Removed: removed},
			{ID: "redis-other-6380", Group: "other", GroupID: "h", Kind: fleet.KindRedis, Assigned: fleet.Running, Settings: settings},
		}}
	}
	kept, want := goal(false, 0), goal(true, 1)
	written := 0
	a := &agent{goal: &kept, node: state.Node{FleetID: "f", Epoch: 7}, environment: environment{
		cfg: specfile.AgentConfig{Node: "n1"}, log: log, store: store,
		effects: effect.New(func(context.Context, effect.Label, effect.Point) error { written++; return nil }),
	}}
	inConsul, err := records.Encode(want)
	errtest.Must(t, err)
	control, err := records.Encode(fleet.Control{Format: fleet.Format, FleetID: "f", Committed: 7})
	errtest.Must(t, err)
	var o watch.GoalUpdate
	o.Goal = watch.Decode[fleet.Goal](consul.Entry{Key: "redfleet/f/goal/n1", Value: inConsul})
	o.Control = watch.Decode[fleet.Control](consul.Entry{Key: "redfleet/f/control", Value: control})
	a.reviewGoal(t.Context(), o)
	onDisk, _, err := store.Goal()
	if err != nil || a.problem != (message{}) {
		t.Fatalf("%v, %s", err, a.problem)
	}
	for where, got := range map[string]fleet.Goal{"follows": *a.goal, "keeps": onDisk} {
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("the goal that it %s (-want +got):\n%s", where, d)
		}
	}
	written = 0
	a.reviewGoal(t.Context(), o)
	if written > 0 {
		t.Error("a goal that it follows is taken once more")
	}
}
