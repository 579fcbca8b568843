package maintain

import (
	"slices"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// In each case, the master is on n1 now.
func TestMoves(t *testing.T) {
	for name, c := range map[string]struct {
		was       string
		preferred []string
		drained   string
		want      string
		noted     bool
	}{
		"in place":                     {was: "n1"},
		"moved":                        {was: "n2", want: "n2"},
		"another node is preferred":    {was: "n2", preferred: []string{"n3"}, want: "n3"},
		"in place, but not preferred":  {was: "n1", preferred: []string{"n3"}, want: "n3"},
		"moved to a preferred node":    {was: "n2", preferred: []string{"n3", "n1"}},
		"moved among preferred nodes":  {was: "n2", preferred: []string{"n3", "n1", "n2"}, want: "n2"},
		"its node is drained":          {was: "n2", drained: "n2", noted: true},
		"its node has left":            {was: "n9", noted: true},
		"the preferred one is drained": {was: "n2", preferred: []string{"n3"}, drained: "n3", want: "n2"},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		state.Spec.Spec.Groups[0].PreferredMaster.Nodes = c.preferred
		if c.drained != "" {
			drain(state, c.drained, "ann")
		}
		var want []Master
		if c.want != "" {
			want = []Master{{Group: at.Group, Node: c.want}}
		}
		before := []Master{{Group: "removed", Node: "n3"}, {Group: at.Group, Node: c.was}}
		if moves, notes := Moves(state, before); !slices.Equal(moves, want) || (len(notes) > 0) != c.noted {
			t.Errorf("%s: %v, with the notes %q", name, moves, notes)
		}
	}
}

func TestMovesOfShards(t *testing.T) {
	state := at.HealthyCluster(3, 3, 1)
	before := Masters(state)
	at.MoveMaster(state, at.ShardMember(state, 2, 1))
	if moves, _ := Moves(state, before); len(before) != 3 || !slices.Equal(moves, before[1:2]) {
		t.Errorf("from %v: %v", before, moves)
	}
	drain(state, before[1].Node, "ann")
	if moves, notes := Moves(state, before); len(moves) > 0 || len(notes) != 1 {
		t.Errorf("to a drained node: %v, with the notes %q", moves, notes)
	}
}
