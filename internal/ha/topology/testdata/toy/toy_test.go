package topology_test

import (
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// planned is the goal of n2 that the coordinator makes.
func planned(t *testing.T) fleet.Goal {
	t.Helper()
	p := plan.Next(assesstest.Fresh("toy", 3), func() string { return "new" })
	if len(p.Create) != 1 || len(p.Goals) != 3 {
		t.Fatalf("the plan is %+v", p)
	}
	return p.Goals[1]
}

func TestToyIsPlanned(t *testing.T) {
	g := planned(t)
	if len(g.Instances) != 1 || g.Instances[0].Topology != "toy" || g.Instances[0].Servers[1].ID != "shard-2" {
		t.Errorf("the goal of %s is %+v", g.Node, g.Instances)
	}
}

func TestToyIsFenced(t *testing.T) {
	g := planned(t)
	g.Instances[0].Seed = nil // it served
	for rule, data := range map[string]bool{"own-shard": true, "shard-lost": false} {
		in := converge.Instance{Identity: g.Instances[0].GroupID, Memory: converge.Memory{Started: true, HadData: true, ReplID: "L1"},
			Disk: converge.Disk{Dataset: fleet.Dataset{Present: data}}}
		in.Servers = []fence.ServerView{{Answered: true}} // with no copy anywhere, the common rule no-data applies
		out := converge.Plan(g, converge.Facts{Now: assesstest.Now(), Instances: map[fleet.InstanceID]converge.Instance{g.Instances[0].ID: in}})
		if out.Rules[g.Instances[0].ID] != rule || len(out.Steps) > 0 != data {
			t.Errorf("with data %v: %+v", data, out)
		}
	}
}

func TestToyIsAssessed(t *testing.T) {
	w := assesstest.Healthy("toy", 3)
	if a := assess.Group(w, assesstest.Group); a.State != fleet.GroupDegraded || a.Reason != "n2 is no master; n3 is no master." {
		t.Errorf("with replicas it is %s: %s", a.State, a.Reason)
	}
	for _, n := range []string{"n2", "n3"} {
		assesstest.Redis(w, n).Redis.Role = fleet.RoleMaster
	}
	if a := assess.Group(w, assesstest.Group); a.State != fleet.GroupServing || a.Reason != "3 shards served." || !assess.Verified(a) || len(a.Checks) != 3 {
		t.Errorf("it is %+v", a)
	}
}
