package rotation_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestNoNodeOfAClusterIsLockedOut checks that an excluded node is skipped only if its servers are
// known to be down.
func TestNoNodeOfAClusterIsLockedOut(t *testing.T) {
	t.Parallel()
	for _, node := range []string{"n2", "n5"} { // a master, and a replica
		for off, want := range map[bool]fleet.OperationPhase{false: fleet.OperationAccepting, true: fleet.OperationSwitching} {
			w := assesstest.HealthyCluster(6, 3, 1)
			assesstest.EditGroup(w, func(g *fleet.Group) { g.CredentialsVersion = 2 })
			for _, seat := range assesstest.Layout(w).Members() {
				assesstest.Edit(w, seat.Node, func(r *fleet.ReportRecord) { r.Report.Keys, r.Alive = []string{"k1"}, seat.Node != node })
				if seat.Node != node {
					assesstest.At(w, seat).SecretVersion = 2
				}
			}
			if off {
				assesstest.KillNode(w, node)
			}
			w.Requests = map[string]fleet.Operation{"r": {ID: "r", Kind: fleet.OperationRotate, Phase: fleet.OperationAccepting, Groups: []string{"main"},
				Rotation: fleet.Rotation{Without: []string{node}}}}
			secrets := &town{secrets: map[string]fleet.Secret{"main": {Group: "main", Version: 2, Sealed: "old@k1", Next: "new@k1"}}}
			s, _ := rotation.Kinds().Next(w, operation.Options{Secrets: secrets})
			if r := s.Requests[0]; r.Phase != want || strings.Contains(r.Waits, "would be locked out") == off {
				t.Errorf("%s, off %t: it is %s; %s", node, off, r.Phase, r.Waits)
			}
		}
	}
}
