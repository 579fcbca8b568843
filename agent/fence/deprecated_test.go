package fence

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestTopologySelectsTheRules starts a former master while no sentinel answers.
func TestTopologySelectsTheRules(t *testing.T) {
	for topology, want := range map[fleet.Topology]bool{fleet.Replication: true, fleet.Sentinel: false, "": false} {
		self := Self{Addr: fleet.Addr{Host: "n1", Port: 6379}, Ran: true, HasData: true}
		if d := Decide(Case{Topology: topology, Self: self, Sentinels: make([]SentinelView, 3)}); d.Start != want {
			t.Errorf("topology %q: got %+v, want Start = %t", topology, d, want)
		}
	}
}
