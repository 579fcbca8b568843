package replace_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestUnmovedInstanceBlocksReplacement checks that a node cannot be replaced while an adopted instance runs under its original
// unit, where it can be neither stopped nor reset. An instance on a dead node is no obstacle.
func TestUnmovedInstanceBlocksReplacement(t *testing.T) {
	for _, dead := range []bool{false, true} {
		to := operationtest.New(t, fleet.Sentinel, 3)
		to.Join("n4")
		to.Dead["n3"] = dead
		to.Report()
		assesstest.Redis(to.W, "n3").Under = "redis.service"
		assesstest.EditGroup(to.W, func(g *fleet.Group) {
			g.Adopted = &fleet.Adoption{Instances: []fleet.AdoptedInstance{
				{Node: "n3", Kind: fleet.KindRedis, Addr: assesstest.Server("n3"), From: fleet.Origin{Unit: "redis.service"}},
			}}
		})
		if refused := strings.Join(replace.Replace(to.W, "n3", "n4").Refused, "; "); strings.Contains(refused, "still runs under redis.service") == dead {
			t.Errorf("dead=%t: refused with %q", dead, refused)
		}
	}
}
