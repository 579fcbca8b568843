package cluster

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/ha/fence"
)

func TestPromoted(t *testing.T) {
	const floor = 100
	peer := func(id, view string) change {
		return func(c *fence.Case) { c.Cluster.Peers = append(c.Cluster.Peers, sees(id, view)) }
	}
	for name, tc := range map[string]struct {
		c     fence.Case
		slots string
		// want is the start of the new nodes.conf, or empty if the instance must not start.
		want string
	}{
		"chosen":             {downCase(seatGoal("a2"), ""), "5-9", "a1>a2 a2:101=5-9 b1 b2>b1"},
		"with an old file":   {downCase(seatGoal("a2"), asMade), "5-9", "a1>a2 a2:101=5-9 b1 b2>b1"},
		"a peer missed it":   {downCase(seatGoal("a2"), "", peer("a1", asMade)), "5-9", "a1>a2 a2:101=5-9 b1 b2>b1"},
		"after other shard":  {downCase(seatGoal("a1"), "", peer("b2", "b2:102=7")), "5", "a1:101=5 a2>a1 b1>b2 b2:102=7"},
		"replaced since":     {downCase(seatGoal("a1"), "", peer("b1", "b1:102=7 a2:104=5")), "5", "a1>a2 a2:104=5"},
		"a former master":    {downCase(seatGoal("a1"), asMade, peer("a2", "a2:101="+slotsA)), "", "a1>a2 a2:101=" + slotsA},
		"no master responds": {downCase(seatGoal("a1"), asMade), "", ""},
	} {
		switch d := Promoted(tc.c, slotsFrom(tc.slots), floor); {
		case d.Start != (tc.want != ""):
			t.Errorf("%s: %+v", name, d)
		case d.Start && !strings.HasPrefix(written(*d.Nodes), tc.want):
			t.Errorf("%s: %s, want %s", name, written(*d.Nodes), tc.want)
		}
	}
}
