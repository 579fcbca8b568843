package replace_test

import (
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (v *village) askRollout() string {
	r := operation.New(v.id(), "test", v.Now, fleet.OperationRollout, []string{at.Group})
	v.W.Requests[r.ID] = r
	return r.ID
}

// TestARolloutBetweenTwoShapes checks that a stuck membership change ends even if a rollout is
// queued between it and its successor.
func TestARolloutBetweenTwoShapes(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 3)
	v.stuck[at.Server("n4")] = true
	first := v.apply(on(four, three))
	v.waits(first, "waiting for the server on n4 (it is stuck)")
	v.askRollout()
	v.apply(on(three, three))
	v.until("the first one ends", func() bool { return v.W.Requests[first].Phase == fleet.OperationDone })
	if got := v.is().Nodes; len(got) != 3 {
		t.Errorf("the group is on %v", got)
	}
}

func TestTheMasterMovesOnceLeaversAreForgotten(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 3)
	v.apply(on(five, three))
	v.becomes(on(five, three))
	id := v.apply(on("n2 n3 n4", three))
	v.until("n5 has left", func() bool { return len(v.is().Nodes) == 4 })
	v.after = func() { at.SentinelOn(v.W, "n2").Sentinel.Tilt = true }
	v.report()
	v.run(4)
	if waits := v.W.Requests[id].Waits; v.moves > 0 || !strings.Contains(waits, "TILT") || strings.Contains(waits, "cannot") {
		t.Errorf("after %d moves it says %q", v.moves, waits)
	}
}
