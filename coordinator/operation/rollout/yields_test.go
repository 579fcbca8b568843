package rollout

import (
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestYieldsToAChangeOfMembers(t *testing.T) {
	healthy := func(fleet.World) {}
	offline := func(w fleet.World) { at.Edit(w, "n2", func(r *fleet.ReportRecord) { r.Alive = false }) }
	for name, c := range map[string]struct {
		kind  fleet.RequestKind
		phase fleet.RequestPhase
		edit  func(fleet.World)
		want  bool
	}{
		"a queued change":          {fleet.RequestReshape, fleet.RequestMade, healthy, false},
		"a running change":         {fleet.RequestReshape, fleet.RequestBegun, healthy, true},
		"another kind that runs":   {fleet.RequestReshard, fleet.RequestBegun, healthy, false},
		"an agent is offline":      {fleet.RequestReplace, fleet.RequestMade, offline, true},
		"an agent does not answer": {fleet.RequestReplace, fleet.RequestMade, func(w fleet.World) { at.Silence(w, "n2") }, true},
	} {
		w, groups := at.Healthy(fleet.Sentinel, 3), []string{at.Group}
		c.edit(w)
		if got := yieldsToMembership(w, fleet.Request{Groups: groups}, fleet.Request{Kind: c.kind, Phase: c.phase, Groups: groups}); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}
