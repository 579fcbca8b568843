package drain_test

import (
	"cmp"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestClusterRefusals checks when n1 cannot be drained. It has the master of shard 1 and the
// replica of shard 3, whose master is on n3.
func TestClusterRefusals(t *testing.T) {
	unlink := func(state fleet.State, shard int) { at.At(state, at.ShardMember(state, shard, 1)).Redis.Link = "down" }
	upgrade := func(state fleet.State) {
		at.EditGroup(state, func(g *fleet.Group) {
			g.Settings = &fleet.Settings{Upgrade: &fleet.Upgrade{}, Rolling: &fleet.Rolling{}}
		})
		for _, member := range at.Layout(state).Members() {
			at.At(state, member).Redis.Version = map[bool]string{true: "7.0.15", false: "8.0.2"}[member.Node == "n1"]
		}
	}
	for i, c := range []struct {
		edit func(fleet.State)
		want string
	}{
		{func(state fleet.State) { unlink(state, 3); at.StopMember(state, at.ShardMember(state, 2, 0)) }, ""},
		{func(state fleet.State) { unlink(state, 1) }, "shard 1 has no in-sync replica to replace its master on n1"},
		{func(state fleet.State) {
			unlink(state, 1)
			at.MoveSlots(state, at.ClusterReport(state, at.ShardMember(state, 1, 0)).Slots, 2)
		}, ""},
		{func(state fleet.State) { at.StopMember(state, at.ShardMember(state, 3, 0)) }, "shard 3 has no master"},
		{func(state fleet.State) {
			at.Layout(state).Shards[2].Leaves = true
			at.Relayout(state, at.Layout(state))
			at.StopMember(state, at.ShardMember(state, 3, 0))
		}, ""},
		{func(state fleet.State) {
			goal := state.Goals["n3"]
			goal.Drained = &fleet.Drain{}
			state.Goals["n3"] = goal
		}, "replace its master on n3"},
		{func(state fleet.State) {
			for i := range state.Goals["n1"].Instances {
				state.Goals["n1"].Instances[i].Config = fleet.Directives{"min-replicas-to-write": {"1"}}
			}
		}, "shard 1: the master would refuse writes"},
		{func(state fleet.State) {
			s := &at.Layout(state).Shards[0]
			s.Leaves, s.Members[0].Leaves, s.Members[1].Leaves = true, true, true
			at.Relayout(state, at.Layout(state))
		}, ""},
		{func(state fleet.State) { state.Spec.Spec.Groups = nil }, "the group is no longer in the spec"},
		{func(state fleet.State) { at.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying }) }, ""},
		{upgrade, "point of no return"},
		{func(state fleet.State) { upgrade(state); at.MoveMaster(state, at.ShardMember(state, 1, 1)) }, ""},
	} {
		state := at.HealthyCluster(3, 3, 1)
		c.edit(state)
		if got := strings.Join(drain.Refusals(state, "n1", nil), ""); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestClusterIsDrainedAndUndrained(t *testing.T) {
	state := at.HealthyCluster(3, 3, 1)
	state.Operations = map[string]fleet.Operation{}
	step := func(kind fleet.OperationKind, want string) operation.Step {
		t.Helper()
		k, _ := drain.Kinds().Of(kind)
		s, _ := k.Next(state, fleet.Operation{ID: "d", Kind: kind, Node: "n1", Phase: fleet.OperationRunning, Since: state.Now, Within: fleet.Duration(deadline)}, operation.Options{ID: func() string { return "f" }})
		if got := s.Operations[0].Waits + s.Operations[0].Outcome; got != want {
			t.Fatalf("%q, want %q", got, want)
		}
		return s
	}
	other := fleet.Operation{ID: "o", Kind: fleet.OperationScale, Phase: fleet.OperationRemoving, Groups: []string{at.Group}}
	state.Operations["o"] = other
	step(fleet.OperationDrain, "main: waiting for operation o")
	state.Operations["o"] = fleet.Operation{ID: "o", Kind: fleet.OperationSettings, Phase: fleet.OperationRunning, Groups: other.Groups}
	step(fleet.OperationDrain, "main: waiting for operation o")
	for _, idle := range []fleet.Operation{{Kind: fleet.OperationSettings, Paused: "ann"}, {Kind: fleet.OperationTLS},
		{Kind: fleet.OperationScale, Paused: "ann"}, {Kind: fleet.OperationRotate}, {Kind: fleet.OperationRollout},
		{Kind: fleet.OperationScale, Phase: fleet.OperationMoving}, {Kind: fleet.OperationReshard, Phase: fleet.OperationMoving}} {
		other.Kind, other.Paused, other.Phase = idle.Kind, idle.Paused, cmp.Or(idle.Phase, other.Phase)
		state.Operations["o"] = other
		ask := step(fleet.OperationDrain, "").Operations[1]
		if ask.Kind != fleet.OperationShardFailover || ask.Node != "n1" {
			t.Fatalf("%+v", ask)
		}
	}
	step(fleet.OperationUndrain, "n1 is back in service")
	state.Operations["f"] = fleet.Operation{ID: "f", By: "operation d", Phase: fleet.OperationDone, Groups: other.Groups}
	at.MoveMaster(state, at.ShardMember(state, 1, 1))
	step(fleet.OperationDrain, "n1 is safe to shut down; masters moved: shards of main")
	at.At(state, at.ShardMember(state, 3, 1)).Redis.Link = "down"
	step(fleet.OperationUndrain, "main: the server of shard 3 on n1 is not in sync yet")
}
