package plan_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestArrivalInACluster checks that an instance at a new address also waits for other shards.
func TestArrivalInACluster(t *testing.T) {
	w := assesstest.HealthyCluster(6, 3, 1)
	moved, other := assesstest.Seat(w, 1, 1).Node, assesstest.Seat(w, 2, 1).Node
	assesstest.KillNode(w, moved)
	backAt(w, moved+"=9")
	w = carryOut(w, plan.Next(w, counter()))
	for _, late := range []string{other, ""} {
		for node, g := range w.Goals {
			assesstest.Edit(w, node, func(r *fleet.ReportRecord) {
				if r.Report.Epoch = g.Epoch; node == late {
					r.Report.Epoch--
				}
			})
		}
		w = carryOut(w, plan.Next(w, counter()))
		if inst := w.Goals[moved].Instances[0]; inst.Addr.Host != assesstest.Address("n9") || inst.Arrived.IsZero() != (late == "") {
			t.Errorf("while %q has not read its goal it is at %s, and arrived %v", late, inst.Addr, inst.Arrived)
		}
	}
}
