package replace_test

import (
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (v *village) askRollout() string {
	r := operation.New(v.id(), "test", v.Now, fleet.RequestRollout, []string{at.Group})
	v.W.Requests[r.ID] = r
	return r.ID
}

// TestARolloutBetweenTwoShapes: the second shape waits for the rollout, and that for the first, which has to end.
func TestARolloutBetweenTwoShapes(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 3)
	v.stuck[at.Server("n4")] = true
	first := v.apply(on(four, three))
	v.waits(first, "waits for the server on n4 (it is stuck)")
	v.askRollout()
	v.apply(on(three, three))
	v.until("the first one ends", func() bool { return v.W.Requests[first].Phase == fleet.RequestDone })
	if got := v.is().Nodes; len(got) != 3 {
		t.Errorf("the group is on %v", got)
	}
}
