package replace_test

import (
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (f *fixture) askRollout() string {
	op := operation.New(f.id(), "test", f.Now, fleet.OperationRollout, []string{at.Group})
	f.W.Operations[op.ID] = op
	return op.ID
}

// TestARolloutBetweenTwoShapes checks that a stuck membership change ends even if a rollout is
// queued between it and its successor.
func TestARolloutBetweenTwoShapes(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3)
	f.stuck[at.Server("n4")] = true
	first := f.apply(on(four, three))
	f.waits(first, "waiting for the server on n4 (it is stuck)")
	f.askRollout()
	f.apply(on(three, three))
	f.until("the first one ends", func() bool { return f.W.Operations[first].Phase == fleet.OperationDone })
	if got := f.is().Nodes; len(got) != 3 {
		t.Errorf("the group is on %v", got)
	}
}

func TestTheMasterMovesOnceLeaversAreForgotten(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3)
	f.apply(on(five, three))
	f.becomes(on(five, three))
	id := f.apply(on("n2 n3 n4", three))
	f.until("n5 has left", func() bool { return len(f.is().Nodes) == 4 })
	f.after = func() { at.SentinelOn(f.W, "n2").Sentinel.Tilt = true }
	f.report()
	f.run(4)
	if waits := f.W.Operations[id].Waits; f.moves > 0 || !strings.Contains(waits, "TILT") || strings.Contains(waits, "cannot") {
		t.Errorf("after %d moves it reports %q", f.moves, waits)
	}
}
