package plan_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// withChange applies the next plan and returns the shard members whose goals have settings change
// 1.
func withChange(w fleet.State) (seats []string) {
	p := plan.Next(w, func() string { return "new" })
	for _, g := range p.Goals {
		w.Goals[g.Node], w.Control.Committed = g, p.Epoch
	}
	for node, goal := range w.Goals {
		for _, i := range goal.Instances {
			if i.Settings == 1 {
				seats = append(seats, fleet.ShardMember{Node: node, Port: i.Addr.Port}.Name())
			}
		}
	}
	slices.Sort(seats)
	return seats
}

// TestSettingsOnANodeWithBothRoles checks that settings are ordered per server, not per node.
func TestSettingsOnANodeWithBothRoles(t *testing.T) {
	masters, replicas := []string{"n1:6379", "n2:6379", "n3:6379"}, []string{"n1:6380", "n2:6380", "n3:6380"}
	for masterFirst, first := range map[bool][]string{true: masters, false: replicas} {
		w := assesstest.HealthyCluster(3, 3, 1)
		w.Requests = map[string]fleet.Operation{"r": {Since: w.Now}}
		assesstest.EditGroup(w, func(g *fleet.Group) { g.Settings = &fleet.Settings{Change: 1, Request: "r", MasterFirst: masterFirst} })
		for range 2 {
			if got := withChange(w); !slices.Equal(got, first) {
				t.Errorf("%q have them first, want %q", got, first)
			}
		}
		for _, seat := range assesstest.Layout(w).Members() {
			if slices.Contains(first, seat.Name()) {
				assesstest.At(w, seat).Redis.Settings = 1
			}
		}
		if got := withChange(w); len(got) != 6 {
			t.Errorf("%q have them in the end", got)
		}
	}
}

// TestANewSeatSharesItsNodesTurn checks that a new shard member gets a rollout's directives only
// when its node does, because they may have halted the rollout.
func TestANewSeatSharesItsNodesTurn(t *testing.T) {
	w := assesstest.HealthyCluster(3, 3, 1)
	assesstest.EditGroup(w, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Change: 1, Rolling: &fleet.Rolling{Given: []string{"n1"}}}
		g.Cluster.Shards = append(g.Cluster.Shards, fleet.Shard{Number: 4, Seats: []fleet.ShardMember{{Node: "n1", Port: 6381, ID: "a"}, {Node: "n2", Port: 6381, ID: "b"}}})
	})
	if got, want := withChange(w), []string{"n1:6379", "n1:6380", "n1:6381"}; !slices.Equal(got, want) {
		t.Errorf("%q have them, want %q", got, want)
	}
}
