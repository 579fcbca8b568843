package operation_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	all "github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// waiting runs the real scheduler with no-op steps, and returns the ID that each operation waits
// for.
func waiting(state fleet.State) map[string]string {
	k := all.All()
	for i := range k {
		k[i].Gate, k[i].Own = nil, nil
		k[i].Next = func(fleet.State, fleet.Operation, operation.Options) (operation.Step, bool) {
			return operation.Step{}, false
		}
	}
	for s, due := k.Next(state, operation.Options{}); due; s, due = k.Next(state, operation.Options{}) {
		state.Operations[s.Operations[0].ID] = s.Operations[0]
	}
	waits := map[string]string{}
	for id, op := range state.Operations {
		if rest, found := strings.CutPrefix(op.Waits, "waiting for "); found {
			waits[id] = rest[:1]
		}
	}
	return waits
}

func TestWhoOvertakes(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b, lost string
		waiter     string
	}{
		"a replacement waits for a rollout":            {"rollout waves g", "replace-node made g", "", "b"},
		"unless a node of the group is lost":           {"rollout waves g", "replace-node made g", "n1", "a"},
		"also if the rollout is paused":                {"rollout waves g paused", "replace-node made g", "n1", ""},
		"a node that has left is not lost":             {"rollout waves g", "replace-node made g", "n2", "b"},
		"nor is one of a group that they do not share": {"rollout waves g h", "replace-node made g", "n3", "b"},
		"nor of one that the rollout does not have":    {"rollout waves g", "replace-node made g h", "n3", "b"},
		"scaling overtakes too":                        {"rollout waves g", "scale-cluster made g", "n1", "a"},
		"a move of slots repairs nothing":              {"rollout waves g", "move-slots made g", "n1", "b"},
		"a resumed rollout waits for what began since": {"rollout waves g", "change-group begun g", "", "a"},
		"a switchover overtakes a paused change":       {"change-settings made g paused", "failover made g", "", ""},
		"not one that is queued":                       {"change-settings made g", "failover made g", "", "b"},
		"not one that has begun":                       {"change-settings begun g paused", "failover made g", "", "b"},
		"another change does not":                      {"change-settings made g paused", "change-settings made g", "", "b"},
		"a move of slots does not":                     {"change-settings made g paused", "move-slots made g", "", "b"},
	} {
		state := stateWith("a "+tc.a, "b "+tc.b)
		state.Goals, state.Reports = map[string]fleet.Goal{}, map[string]fleet.ReportRecord{}
		for node, instance := range map[string]fleet.InstanceGoal{
			"n1": {Group: "g", Assigned: fleet.Running}, "n2": {Group: "g", Assigned: fleet.Held}, "n3": {Group: "h", Assigned: fleet.Running},
		} {
			state.Goals[node], state.Reports[node] = fleet.Goal{Instances: []fleet.InstanceGoal{instance}}, fleet.ReportRecord{Alive: node != tc.lost}
		}
		waits := waiting(state)
		if len(waits) != len(tc.waiter) || tc.waiter != "" && waits[tc.waiter] == "" {
			t.Errorf("%s: %v, want %q to wait", name, waits, tc.waiter)
		}
	}
}

// TestWaitingStopsTheDeadline checks that a rollout's deadline restarts after it was queued behind
// a replacement.
func TestWaitingStopsTheDeadline(t *testing.T) {
	for lines, want := range map[[2]string]bool{
		{"a rollout waves g", "b replace-node leaving g"}: true,
		{"a rollout made g", "b replace-node leaving g"}:  false,
		{"a rollout waves g", "b failover begun g"}:       false,
	} {
		state := stateWith(lines[:]...)
		if waiting(state); state.Operations["a"].Resumed != want {
			t.Errorf("%q: its time counts from the start again: %t, want %t", lines, !want, want)
		}
	}
}

func TestWhoWaitsForARestore(t *testing.T) {
	for line, waits := range map[string]bool{
		"scale-cluster moving g": true, "move-slots made g": true, "remove-group made g": true, "rotate-password made g": true, "change-tls made g": true,
		"scale-cluster moving h": false, "failover made g": false, "rollout waves g": false, "replace-node made g": false,
	} {
		for _, id := range []string{"a", "c"} { // older and newer
			state := stateWith(id+" "+line, "b restore begun")
			restore := state.Operations["b"]
			restore.Into = "g"
			state.Operations["b"] = restore
			if got := waiting(state); got["b"] != "" || (got[id] == "b") != waits {
				t.Errorf("%s %s: %v", id, line, got)
			}
		}
	}
}

func TestOnlyItsCommandEndsARestore(t *testing.T) {
	op := fleet.Operation{ID: "a", Kind: fleet.OperationRestore, Into: "g", Phase: fleet.OperationRunning}
	_, paused := all.All().Pause(op, "me")
	_, _, aborted := all.All().Abort(stateWith(), op, "me")
	for _, err := range []error{paused, aborted} {
		if err == nil || !strings.Contains(err.Error(), "stop that command") {
			t.Errorf("got %v", err)
		}
	}
	if groups := all.All().Entry(op).Groups; len(groups) != 1 || groups[0] != "g" {
		t.Errorf("it is listed with the groups %q", groups)
	}
}

func TestAChangeCanBeAbortedDuringARestore(t *testing.T) {
	state := stateWith("a move-slots made g")
	state.Operations["b"] = fleet.Operation{ID: "b", Kind: fleet.OperationRestore, Into: "g", Phase: fleet.OperationRunning}
	if _, _, err := all.All().Abort(state, state.Operations["a"], "me"); err != nil {
		t.Error(err)
	}
}
