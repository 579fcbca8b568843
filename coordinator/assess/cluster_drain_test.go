package assess_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// In a drain, the old master can stop before the new one has reported its role.
func TestMasterThatStopsAfterItsSwitchover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*fleet.Operation)
		want fleet.GroupState
	}{
		"just done":    {func(*fleet.Operation) {}, fleet.GroupDegraded},
		"running":      {func(op *fleet.Operation) { op.Phase = fleet.OperationRunning }, fleet.GroupDegraded},
		"refused":      {func(op *fleet.Operation) { op.Refused = true }, fleet.GroupDown},
		"long ago":     {func(op *fleet.Operation) { op.Since = op.Since.Add(-time.Minute) }, fleet.GroupDown},
		"another node": {func(op *fleet.Operation) { op.Node = "n9" }, fleet.GroupDown},
	} {
		state := at.HealthyCluster(6, 3, 1)
		old := at.Master(state, 1)
		at.StopMember(state, old)
		op := fleet.Operation{Kind: fleet.OperationShardFailover, Groups: []string{at.Group}, Node: old.Node,
			Phase: fleet.OperationDone, Since: state.Now}
		c.edit(&op)
		state.Operations = map[string]fleet.Operation{"1": op}
		if a := assess.Group(state, at.Group); a.State != c.want {
			t.Errorf("%s: the group is %s: %s", name, a.State, a.Reason)
		}
	}
}
