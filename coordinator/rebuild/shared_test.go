package rebuild

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSharingIsRebuilt checks that the most advanced state of shared sentinels and the master's
// alias are recovered.
func TestSharingIsRebuilt(t *testing.T) {
	both := []string{"n1", "n2"}
	steps := []*fleet.Shared{nil, {}, {Joined: both[:1]}, {Joined: both}, {Joined: both, Left: both[:1]}}
	goal := func(node string, s *fleet.Shared) fleet.Goal {
		g := fleet.InstanceGoal{Group: "main", Kind: fleet.KindRedis, Adopted: &fleet.Origin{}, Shared: s, Servers: []fleet.Member{{Node: "n1", Alias: "kv-1"}, {Node: "n2"}}}
		sentinel := g
		sentinel.Kind = fleet.KindSentinel
		return fleet.Goal{Node: node, Instances: []fleet.InstanceGoal{g, sentinel}}
	}
	if again := *steps[2]; adoption([]fleet.Goal{goal("n1", steps[2]), goal("n2", &again)}, "main").Shared != steps[2] {
		t.Error("of two that are as far, the first does not count")
	}
	for i := range steps {
		for j := range steps {
			a := adoption([]fleet.Goal{goal("n1", steps[i]), goal("n2", steps[j])}, "main")
			if a.Shared != steps[max(i, j)] || a.Instances[0].Alias != "kv-1" || a.Instances[1].Alias+a.Instances[2].Alias != "" {
				t.Errorf("of steps %d and %d: %+v", i, j, a)
			}
		}
	}
}
