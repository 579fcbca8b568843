package specdiff

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestReplaceAfter(t *testing.T) {
	const hour = fleet.Duration(time.Hour)
	for name, tc := range map[string]struct {
		nodes string
		after fleet.Duration
		want  string
	}{
		"unchanged":         {"n1 n2 n3", hour, "[] [] 0"},
		"turned off":        {"n1 n2 n3", 0, `[] [main replace_after: "1h0m0s" → not set (live)] 0`},
		"an outdated file":  {"n1 n2 n7", hour, "it lists n7 instead of the former spare n3"},
		"a later file":      {"n1 n2 n8", 0, "it lists n8 instead of the former spare n3"},
		"a new node":        {"n1 n2 n9", hour, "[] [] 1"},
		"another node":      {"n1 n7 n3", hour, "[] [] 1"},
		"the old node back": {"n1 n2 n3 n7", hour, "[] [] 1"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		state.Spec.Spec.Groups[0].ReplaceAfter = hour
		assesstest.EditGroup(state, func(g *fleet.Group) {
			g.Takeovers = []fleet.Takeover{{Node: "n7", Spare: "n8"}, {Node: "n8", Spare: "n3"}}
		})
		next := fleet.Spec{Fleet: state.Spec.Spec.Fleet, Groups: []fleet.GroupSpec{{Name: assesstest.Group, Nodes: strings.Fields(tc.nodes), ReplaceAfter: tc.after}}}
		p := Compare(next.WithDefaults(), state, nil)
		if got := fmt.Sprint(p.Refused, p.OtherLines(assesstest.Group), len(p.Reshape)); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

func TestAnOutdatedFileDoesNotAddARebuiltNode(t *testing.T) {
	for node, want := range map[string]string{"n7": "redfleet cluster scale main --nodes n1,n2,n3,n4,n7] 0", "n8": "[] 1"} {
		state := assesstest.HealthyCluster(4, 3, 1)
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Takeovers = []fleet.Takeover{{Node: "n7"}} })
		next := state.Spec.Spec.WithDefaults()
		next.Groups[0].Nodes = []string{"n1", "n2", "n3", "n4", node}
		p := Compare(next, state, nil)
		if got := fmt.Sprint(p.Refused, len(p.Scale)); !strings.HasSuffix(got, want) {
			t.Errorf("with %s: got %s, want %s", node, got, want)
		}
	}
}
