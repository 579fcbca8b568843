package elect_test

import (
	"slices"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/elect"
)

func TestPlacementFillsTheFormerNames(t *testing.T) {
	state := at.FreshCluster(3, 3, 1)
	g := state.Spec.Spec.Groups[0]
	if room := elect.Machines(state, g)[0].Room; room != 2 { //nolint:staticcheck // the subject of the test
		t.Errorf("Room = %d, want 2", room)
	}
	l, err := elect.Cluster(state, g, "id")
	if err != nil {
		t.Fatal(err)
	}
	s := l.Shards[0]
	if seats := s.Seats; !slices.Equal(seats, s.Members) { //nolint:staticcheck // the subject of the test
		t.Errorf("Seats = %v, want %v", seats, s.Members)
	}
}
