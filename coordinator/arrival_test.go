package coordinator

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAnEventOfASlowClockStays checks that events are pruned by arrival order, not by ID.
func TestAnEventOfASlowClockStays(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	for i := keepEvents; i >= 0; i-- {
		if _, err := s.client.Txn(t.Context(), consul.Set(s.keys.Event(fmt.Sprintf("00%03d", i)), []byte(`{"what": "x"}`))); err != nil {
			t.Fatal(err)
		}
	}
	s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 1)}})
	s.start(nil)
	var left []string
	s.waitFor("the history is pruned", func() bool {
		left, _ = s.client.Keys(t.Context(), s.keys.Events())
		return len(left) == keepEvents
	})
	if !slices.Contains(left, s.keys.Event("00000")) || slices.Contains(left, s.keys.Event(fmt.Sprint("00", keepEvents))) {
		t.Errorf("it has kept %v", left)
	}
}
