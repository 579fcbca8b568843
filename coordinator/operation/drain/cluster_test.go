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
	unlink := func(w fleet.State, shard int) { at.At(w, at.Seat(w, shard, 1)).Redis.Link = "down" }
	upgrade := func(w fleet.State) {
		at.EditGroup(w, func(g *fleet.Group) {
			g.Settings = &fleet.Settings{Upgrade: &fleet.Upgrade{}, Rolling: &fleet.Rolling{}}
		})
		for _, seat := range at.Layout(w).Members() {
			at.At(w, seat).Redis.Version = map[bool]string{true: "7.0.15", false: "8.0.2"}[seat.Node == "n1"]
		}
	}
	for i, c := range []struct {
		edit func(fleet.State)
		want string
	}{
		{func(w fleet.State) { unlink(w, 3); at.StopSeat(w, at.Seat(w, 2, 0)) }, ""},
		{func(w fleet.State) { unlink(w, 1) }, "shard 1 has no in-sync replica to replace its master on n1"},
		{func(w fleet.State) { unlink(w, 1); at.MoveSlots(w, at.Says(w, at.Seat(w, 1, 0)).Slots, 2) }, ""},
		{func(w fleet.State) { at.StopSeat(w, at.Seat(w, 3, 0)) }, "shard 3 has no master"},
		{func(w fleet.State) {
			at.Layout(w).Shards[2].Leaves = true
			at.Relayout(w, at.Layout(w))
			at.StopSeat(w, at.Seat(w, 3, 0))
		}, ""},
		{func(w fleet.State) { goal := w.Goals["n3"]; goal.Drained = &fleet.Drain{}; w.Goals["n3"] = goal }, "replace its master on n3"},
		{func(w fleet.State) {
			for i := range w.Goals["n1"].Instances {
				w.Goals["n1"].Instances[i].Config = fleet.Directives{"min-replicas-to-write": {"1"}}
			}
		}, "shard 1: the master would refuse writes"},
		{func(w fleet.State) {
			s := &at.Layout(w).Shards[0]
			s.Leaves, s.Seats[0].Leaves, s.Seats[1].Leaves = true, true, true
			at.Relayout(w, at.Layout(w))
		}, ""},
		{func(w fleet.State) { w.Spec.Spec.Groups = nil }, "the group is no longer in the spec"},
		{func(w fleet.State) { at.EditGroup(w, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying }) }, ""},
		{upgrade, "point of no return"},
		{func(w fleet.State) { upgrade(w); at.MoveMaster(w, at.Seat(w, 1, 1)) }, ""},
	} {
		w := at.HealthyCluster(3, 3, 1)
		c.edit(w)
		if got := strings.Join(drain.Refusals(w, "n1", nil), ""); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestClusterIsDrainedAndUndrained(t *testing.T) {
	w := at.HealthyCluster(3, 3, 1)
	w.Requests = map[string]fleet.Operation{}
	step := func(kind fleet.OperationKind, want string) operation.Step {
		t.Helper()
		k, _ := drain.Kinds().Of(kind)
		s, _ := k.Next(w, fleet.Operation{ID: "d", Kind: kind, Node: "n1", Phase: fleet.OperationRunning, Since: w.Now, Within: fleet.Duration(deadline)}, operation.Options{ID: func() string { return "f" }})
		if got := s.Requests[0].Waits + s.Requests[0].Outcome; got != want {
			t.Fatalf("%q, want %q", got, want)
		}
		return s
	}
	other := fleet.Operation{ID: "o", Kind: fleet.OperationScale, Phase: fleet.OperationRemoving, Groups: []string{at.Group}}
	w.Requests["o"] = other
	step(fleet.OperationDrain, "main: waiting for operation o")
	w.Requests["o"] = fleet.Operation{ID: "o", Kind: fleet.OperationSettings, Phase: fleet.OperationRunning, Groups: other.Groups}
	step(fleet.OperationDrain, "main: waiting for operation o")
	for _, idle := range []fleet.Operation{{Kind: fleet.OperationSettings, Paused: "ann"}, {Kind: fleet.OperationTLS},
		{Kind: fleet.OperationScale, Paused: "ann"}, {Kind: fleet.OperationRotate}, {Kind: fleet.OperationRollout},
		{Kind: fleet.OperationScale, Phase: fleet.OperationMoving}, {Kind: fleet.OperationReshard, Phase: fleet.OperationMoving}} {
		other.Kind, other.Paused, other.Phase = idle.Kind, idle.Paused, cmp.Or(idle.Phase, other.Phase)
		w.Requests["o"] = other
		ask := step(fleet.OperationDrain, "").Requests[1]
		if ask.Kind != fleet.OperationShardFailover || ask.Node != "n1" {
			t.Fatalf("%+v", ask)
		}
	}
	step(fleet.OperationUndrain, "n1 is back in service")
	w.Requests["f"] = fleet.Operation{ID: "f", By: "operation d", Phase: fleet.OperationDone, Groups: other.Groups}
	at.MoveMaster(w, at.Seat(w, 1, 1))
	step(fleet.OperationDrain, "n1 is safe to shut down; masters moved: shards of main")
	at.At(w, at.Seat(w, 3, 1)).Redis.Link = "down"
	step(fleet.OperationUndrain, "main: the server of shard 3 on n1 is not in sync yet")
}
