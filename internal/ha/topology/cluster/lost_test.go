package cluster

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// twoReplicas is the initial cluster with a second replica in shard a.
const twoReplicas = "a1:1=" + slotsA + " a2>a1 a3>a1" + others

// TestSlotsOfAnEmptyStart checks that the slots are divided again only if all shards start empty and no instance
// remembers their owners.
func TestSlotsOfAnEmptyStart(t *testing.T) {
	t.Parallel()
	const even = "a1:1=0-5460 a2>a1 b1:2=5461-10921 b2>b1 c1:3=10922-16383 c2>c1"
	for name, tc := range map[string]struct {
		allShards   bool
		peers       []string
		rule, nodes string
	}{
		"all shards are empty":       {true, nil, "follow", even},
		"a peer remembers the slots": {true, []string{"b2"}, "follow", asDeployed},
		"another shard has data":     {false, nil, "no-view", ""},
	} {
		c := downCase(memberGoal("a2"), "", answer(asDeployed, tc.peers...))
		c.Self.HasData, c.StartEmpty = false, &fleet.EmptyStart{Master: at("a1"), AllShards: tc.allShards}
		d, nodes := Topology{}.Return(c), ""
		if d.Nodes != nil {
			nodes = written(*d.Nodes)
		}
		if d.Rule != tc.rule || nodes != tc.nodes {
			t.Errorf("%s: %s with %q, want %s with %q", name, d.Rule, nodes, tc.rule, tc.nodes)
		}
	}
}

// TestRepairIsSuggestedOnlyWithoutData checks that a master that still has a copy does not suggest giving the shard up.
func TestRepairIsSuggestedOnlyWithoutData(t *testing.T) {
	t.Parallel()
	for _, hasData := range []bool{false, true} {
		c := downCase(memberGoal("a1"), asDeployed, answer(asDeployed, "a2"), positions([]int64{5, 6}))
		c.Self.HasData = hasData
		if d := (Topology{}).Return(c); d.Start || strings.Contains(d.Reason, "its keys are lost") == hasData {
			t.Errorf("has data %t: %+v", hasData, d)
		}
	}
}

// TestSuccessorOfAnEmptiedMaster checks that the servers' own offsets count only if a position is unknown.
func TestSuccessorOfAnEmptiedMaster(t *testing.T) {
	t.Parallel()
	for want, offsets := range map[string][]int64{"a2": {0, 7, 6}, "a3": {0, -1, -1}} {
		c := downCase(memberGoal("a1", "a3"), twoReplicas, answer(twoReplicas, "a2", "a3"), positions(offsets),
			server("a3", func(s *fence.ServerView) { s.Offset = 9 }))
		c.Self.HasData, c.Copies.Answers[0] = false, newest.Answer{Node: "a1", Master: true, Counts: true}
		if d := (Topology{}).Return(c); d.Promote != at(want) {
			t.Errorf("positions %v: got %+v, want %s promoted", offsets, d, want)
		}
	}
}

// TestTakeoverDespiteASilentReplica checks that a replica takes over without votes only once the silent one is given
// up, and most shards confirm that it has not become master.
func TestTakeoverDespiteASilentReplica(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		answering         string
		givenUp, takeover bool
	}{
		"it is given up":         {"a3 b1", true, true},
		"it is still awaited":    {"a3 b1", false, false},
		"most shards are silent": {"a3", true, false},
	} {
		c := downCase(memberGoal("a1", "a3"), twoReplicas, answer(twoReplicas, strings.Fields(tc.answering)...))
		c.DownFor, c.WithoutAbsent = voteTimeout, tc.givenUp
		if d := (Topology{}).Return(c); d.Promote != at("a3") || d.Takeover != tc.takeover {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
