package cluster

import (
	"testing"

	"github.com/redfleet/redfleet/internal/ha/fence"
)

func TestAReplacedInstanceStaysDown(t *testing.T) {
	const (
		forgotten = "a2:4=" + slotsA + others
		replaced  = forgotten + " a3>a2"
	)
	a1, retired := memberGoal("a1"), memberGoal("a1")
	retired.Retired = []string{"a3"}
	for name, tc := range map[string]struct {
		c    fence.Case
		held bool
	}{
		"a former master":          {downCase(a1, asDeployed, answer(replaced, "a2", "b1")), true},
		"a former replica":         {downCase(a1, failedOver, answer(replaced, "a2", "b1")), true},
		"both copies replaced":     {downCase(a1, asDeployed, answer("a3:5="+slotsA+" a4>a3"+others, "b1")), true},
		"one peer lags in gossip":  {downCase(a1, failedOver, answer(forgotten+" a3", "b1"), answer(replaced, "a2")), true},
		"a successor just met":     {downCase(a1, failedOver, answer(forgotten+" a3>", "a2")), true},
		"not removed yet":          {downCase(a1, asDeployed, answer(failedOver+" a3>a2", "a2", "b1")), false},
		"one peer still knows it":  {downCase(a1, asDeployed, answer(replaced, "a2"), answer(failedOver, "b1")), false},
		"forgotten manually":       {downCase(a1, asDeployed, answer(forgotten, "a2", "b1")), false},
		"its goal is current":      {downCase(memberGoal("a1", "a3"), asDeployed, answer(replaced, "a2", "b1")), false},
		"another shard has grown":  {downCase(a1, asDeployed, answer(forgotten+" b3>b1", "a2", "b1")), false},
		"its predecessor runs":     {downCase(retired, failedOver, answer(replaced, "a2", "b1")), false},
		"its predecessor is dead":  {downCase(a1, failedOver, answer(replaced+"!", "a2", "b1")), false},
		"a first start":            {downCase(a1, "", answer(replaced, "a2", "b1")), false},
		"no peer responds to tell": {downCase(a1, asDeployed), false},
	} {
		if d := (Topology{}).Return(tc.c); (d.Rule == "replaced" && !d.Start) != tc.held {
			t.Errorf("%s: rule %s: %s", name, d.Rule, d.Reason)
		}
	}
}
