package apply

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestOnlyUsersOfAClusterGetAsking(t *testing.T) {
	for topology, want := range map[fleet.Topology]bool{fleet.Cluster: true, fleet.Sentinel: false} {
		target := adoptedTarget(fleet.KindRedis)
		target.Goal.Topology = topology
		users, _ := target.users()
		for _, u := range users[:len(target.Rotated.Users.All)] {
			if last := len(u.Rules) - 1; slices.Index(u.Rules, "+asking") == last != want { // no later rule may deny it
				t.Errorf("%s: user %s has %q", topology, u.Name, u.Rules)
			}
		}
	}
}
