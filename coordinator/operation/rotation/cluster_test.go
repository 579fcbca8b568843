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
			state := assesstest.HealthyCluster(6, 3, 1)
			assesstest.EditGroup(state, func(g *fleet.Group) { g.CredentialsVersion = 2 })
			for _, member := range assesstest.Layout(state).Members() {
				assesstest.Edit(state, member.Node, func(r *fleet.ReportRecord) { r.Report.Keys, r.Alive = []string{"k1"}, member.Node != node })
				if member.Node != node {
					assesstest.At(state, member).SecretVersion = 2
				}
			}
			if off {
				assesstest.KillNode(state, node)
			}
			state.Operations = map[string]fleet.Operation{"r": {ID: "r", Kind: fleet.OperationRotate, Phase: fleet.OperationAccepting, Groups: []string{"main"},
				Rotation: fleet.Rotation{Without: []string{node}}}}
			secrets := &fixture{secrets: map[string]fleet.Secret{"main": {Group: "main", Version: 2, Sealed: "old@k1", Next: "new@k1"}}}
			s, _ := rotation.Kinds().Next(state, operation.Options{Secrets: secrets})
			if op := s.Operations[0]; op.Phase != want || strings.Contains(op.Waits, "would be locked out") == off {
				t.Errorf("%s, off %t: it is %s; %s", node, off, op.Phase, op.Waits)
			}
		}
	}
}
