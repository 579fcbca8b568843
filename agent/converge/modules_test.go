package converge

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestReplicaThatSkippedAWriteIsBarredAtPriorityZero(t *testing.T) {
	for _, electable := range []bool{true, false} {
		g := &goal(fleet.KindRedis, seeded("n2", true)).Instances[0]
		in := Instance{Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true, AOF: true, Skipped: true, Electable: electable}}
		steps := planMaintenance(g, in, Facts{})
		if slices.ContainsFunc(steps, func(s Step) bool { return s.Kind == LowerPriority && s.Skipped }) != electable {
			t.Errorf("electable %t: got %+v", electable, steps)
		}
	}
}
