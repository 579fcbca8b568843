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
func withChange(state fleet.State) (members []string) {
	p := plan.Next(state, func() string { return "new" })
	for _, g := range p.Goals {
		state.Goals[g.Node], state.Control.Committed = g, p.Epoch
	}
	for node, goal := range state.Goals {
		for _, i := range goal.Instances {
			if i.Settings == 1 {
				members = append(members, fleet.ShardMember{Node: node, Port: i.Addr.Port}.Name())
			}
		}
	}
	slices.Sort(members)
	return members
}

// TestSettingsOnANodeWithBothRoles checks that settings are ordered per server, not per node.
func TestSettingsOnANodeWithBothRoles(t *testing.T) {
	masters, replicas := []string{"n1:6379", "n2:6379", "n3:6379"}, []string{"n1:6380", "n2:6380", "n3:6380"}
	for masterFirst, first := range map[bool][]string{true: masters, false: replicas} {
		state := assesstest.HealthyCluster(3, 3, 1)
		state.Operations = map[string]fleet.Operation{"r": {Since: state.Now}}
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Settings = &fleet.Settings{Change: 1, Request: "r", MasterFirst: masterFirst} })
		for range 2 {
			if got := withChange(state); !slices.Equal(got, first) {
				t.Errorf("%q have them first, want %q", got, first)
			}
		}
		for _, member := range assesstest.Layout(state).Members() {
			if slices.Contains(first, member.Name()) {
				assesstest.At(state, member).Redis.Settings = 1
			}
		}
		if got := withChange(state); len(got) != 6 {
			t.Errorf("%q have them in the end", got)
		}
	}
}

// TestANewMemberSharesItsNodesTurn checks that a new shard member gets a rollout's directives only
// when its node does, because they may have halted the rollout.
func TestANewMemberSharesItsNodesTurn(t *testing.T) {
	state := assesstest.HealthyCluster(3, 3, 1)
	assesstest.EditGroup(state, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Change: 1, Rolling: &fleet.Rolling{Given: []string{"n1"}}}
		g.Cluster.Shards = append(g.Cluster.Shards, fleet.Shard{Number: 4, Members: []fleet.ShardMember{{Node: "n1", Port: 6381, ID: "a"}, {Node: "n2", Port: 6381, ID: "b"}}})
	})
	if got, want := withChange(state), []string{"n1:6379", "n1:6380", "n1:6381"}; !slices.Equal(got, want) {
		t.Errorf("%q have them, want %q", got, want)
	}
}
