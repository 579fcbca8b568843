package rebuild

import (
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestQueuedRemovalsArePaused(t *testing.T) {
	for name, c := range map[string]struct {
		request fleet.Request
		paused  bool
	}{
		"removal":        {fleet.Request{Kind: fleet.RequestRemove, Phase: fleet.RequestMade}, true},
		"purge":          {fleet.Request{Kind: fleet.RequestPurge, Phase: fleet.RequestMade}, true},
		"already begun":  {fleet.Request{Kind: fleet.RequestRemove, Phase: fleet.RequestBegun}, false},
		"already paused": {fleet.Request{Kind: fleet.RequestRemove, Phase: fleet.RequestMade, Paused: "kim"}, false},
		"rollout":        {fleet.Request{Kind: fleet.RequestRollout, Phase: fleet.RequestMade}, false},
	} {
		c.request.ID = "b"
		s := PauseRemovals(fleet.World{Requests: map[string]fleet.Request{"a": {ID: "a", Kind: fleet.RequestSettings}, "b": c.request}})
		if len(s.Requests) == 1 != c.paused || len(s.Events) != len(s.Requests) || c.paused && (s.Requests[0].Paused == "" || s.Requests[0].ID != "b") {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestReversedDrainIsNotRepeated(t *testing.T) {
	mark := map[bool]*fleet.Drain{true: {By: "kim"}}
	for name, c := range map[string]struct {
		kind                        fleet.RequestKind
		stored, offered             bool
		noOffer, sinceRestore, ends bool
	}{
		"undrained later":             {kind: fleet.RequestDrain, stored: true, ends: true},
		"drained later":               {kind: fleet.RequestUndrain, offered: true, ends: true},
		"still drained":               {kind: fleet.RequestDrain, stored: true, offered: true},
		"not in the goal yet":         {kind: fleet.RequestDrain},
		"the node offers nothing":     {kind: fleet.RequestDrain, stored: true, noOffer: true},
		"requested after the restore": {kind: fleet.RequestDrain, stored: true, sinceRestore: true},
		"another kind":                {kind: fleet.RequestFailover, offered: true},
	} {
		w := at.Healthy(fleet.Sentinel, 3)
		offers := lose(w, func(string, *fleet.InstanceGoal) {})
		stored, offer := w.Goals["n2"], offers["n2"]
		stored.Drained, offer.Goal.Drained = mark[c.stored], mark[c.offered]
		if c.sinceRestore {
			stored.Epoch, stored.Signature = stored.Epoch+1000, "later"
		}
		if w.Goals["n2"], offers["n2"] = stored, offer; c.noOffer {
			delete(offers, "n2")
		}
		w.Requests = map[string]fleet.Request{"a": {ID: "a"}, "b": {ID: "b", Kind: c.kind, Node: "n2", Phase: fleet.RequestBegun}}
		merge(t, &w, offers)
		if ended := w.Requests["b"].Refused; ended != c.ends || ended && w.Drained("n2") != c.offered {
			t.Errorf("%s: drained is %v: %+v", name, w.Drained("n2"), w.Requests["b"])
		}
	}
}
