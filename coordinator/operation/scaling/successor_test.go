package scaling_test

import (
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSuccessorIsNotOnADrainedNode checks that a departing master hands over to the replica whose node is in service.
func TestSuccessorIsNotOnADrainedNode(t *testing.T) {
	for drained, successor := range map[int]int{1: 2, 2: 1} {
		to := newTown(t, 9, 3, 2)
		at.Layout(to.w).Shards[0].Seats[0].Leaves = true
		to.follow()
		to.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
		to.edit("a", func(r *fleet.Operation) { r.Phase = fleet.OperationRemoving })
		to.drain(at.Seat(to.w, 1, drained).Node)
		to.is("a", "parting: "+at.Seat(to.w, 1, successor).Name()+" is taking over…")
	}
}
