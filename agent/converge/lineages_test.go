package converge

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestLineageOfTheMaster checks that a start records the master's replication ID. Otherwise files
// synced just before a power loss would look like another group's.
func TestLineageOfTheMaster(t *testing.T) {
	t.Parallel()
	in := Instance{Identity: group, Memory: Memory{Started: true, HadData: true}, Disk: Disk{Dataset: fleet.Dataset{Present: true}},
		Sentinels: votes("n3"), Servers: []fence.ServerView{
			{Addr: addr("n3", 6379), Answered: true, Role: fleet.RoleMaster, ReplID: "promoted", Keys: 1},
			{Addr: addr("n2", 6379), Answered: true, Role: fleet.RoleReplica, ReplID: "other", Keys: 1},
		}}
	g := goal(fleet.KindRedis, nil)
	out := Plan(g, Facts{Now: time.Now(), Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
	if len(out.Steps) != 1 || out.Steps[0].Follow != addr("n3", 6379) || out.Steps[0].Lineage != "promoted" {
		t.Errorf("%+v", out)
	}
}
