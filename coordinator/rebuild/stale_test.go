package rebuild

import (
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestQueuedRemovalsArePaused(t *testing.T) {
	for name, c := range map[string]struct {
		request fleet.Operation
		paused  bool
	}{
		"removal":        {fleet.Operation{Kind: fleet.OperationRemove, Phase: fleet.OperationPending}, true},
		"purge":          {fleet.Operation{Kind: fleet.OperationPurge, Phase: fleet.OperationPending}, true},
		"already begun":  {fleet.Operation{Kind: fleet.OperationRemove, Phase: fleet.OperationRunning}, false},
		"already paused": {fleet.Operation{Kind: fleet.OperationRemove, Phase: fleet.OperationPending, Paused: "kim"}, false},
		"rollout":        {fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationPending}, false},
	} {
		c.request.ID = "b"
		s := PauseRemovals(fleet.State{Operations: map[string]fleet.Operation{"a": {ID: "a", Kind: fleet.OperationSettings}, "b": c.request}})
		if len(s.Operations) == 1 != c.paused || len(s.Events) != len(s.Operations) || c.paused && (s.Operations[0].Paused == "" || s.Operations[0].ID != "b") {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestReversedDrainIsNotRepeated(t *testing.T) {
	mark := map[bool]*fleet.Drain{true: {By: "kim"}}
	for name, c := range map[string]struct {
		kind                        fleet.OperationKind
		stored, offered             bool
		noOffer, sinceRestore, ends bool
	}{
		"undrained later":             {kind: fleet.OperationDrain, stored: true, ends: true},
		"drained later":               {kind: fleet.OperationUndrain, offered: true, ends: true},
		"still drained":               {kind: fleet.OperationDrain, stored: true, offered: true},
		"not in the goal yet":         {kind: fleet.OperationDrain},
		"the node offers nothing":     {kind: fleet.OperationDrain, stored: true, noOffer: true},
		"requested after the restore": {kind: fleet.OperationDrain, stored: true, sinceRestore: true},
		"another kind":                {kind: fleet.OperationFailover, offered: true},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		offers := lose(state, func(string, *fleet.InstanceGoal) {})
		stored, offer := state.Goals["n2"], offers["n2"]
		stored.Drained, offer.Goal.Drained = mark[c.stored], mark[c.offered]
		if c.sinceRestore {
			stored.Epoch, stored.Signature = stored.Epoch+1000, "later"
		}
		if state.Goals["n2"], offers["n2"] = stored, offer; c.noOffer {
			delete(offers, "n2")
		}
		state.Operations = map[string]fleet.Operation{"a": {ID: "a"}, "b": {ID: "b", Kind: c.kind, Node: "n2", Phase: fleet.OperationRunning}}
		merge(t, &state, offers)
		if ended := state.Operations["b"].Refused; ended != c.ends || ended && state.Drained("n2") != c.offered {
			t.Errorf("%s: drained is %v: %+v", name, state.Drained("n2"), state.Operations["b"])
		}
	}
}
