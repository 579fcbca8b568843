package adopt

import (
	"strings"
	"testing"
)

func TestDifferentPrioritiesSuggestPreferredMaster(t *testing.T) {
	for name, c := range map[string]struct {
		priorities map[string]int
		want       string
	}{
		"one is lowest":  {map[string]int{"n1": 100, "n2": 10, "n3": 50}, `nodes = ["n2"]`},
		"two are lowest": {map[string]int{"n1": 100, "n2": 200, "n3": 100}, `nodes = ["n1", "n3"]`},
		"all are equal":  {map[string]int{"n1": 50, "n2": 50, "n3": 50}, ""},
		"one is unknown": {map[string]int{"n1": 100, "n2": 10}, ""},
	} {
		state := manualSetup()
		for node, priority := range c.priorities {
			state.Reports[node].Report.Foreign[0].Redis.Priority = priority
		}
		got := strings.Join(Find(state, Ask{Fleet: "shop", Group: "sessions"}).Warnings, "; ")
		if !strings.Contains(got, c.want) || strings.Contains(got, "preferred_master") != (c.want != "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
