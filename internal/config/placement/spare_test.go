package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestASpareIsSkippedUntilItHasTakenOver(t *testing.T) {
	noMaster := func(string) string { return "" }
	w := site("a1 b1 c1")
	w.Reports["c1"].Report.Labels[fleet.SpareLabel] = "true"
	if _, _, err := Spec(spec(t, by(3)), w, noMaster); !strings.Contains(fmt.Sprint(err), "c1 is a spare") {
		t.Errorf("an idle spare: %v", err)
	}
	clear(w.Reports["c1"].Report.Labels)
	w.Spec = &fleet.SpecRecord{Spec: spec(t, `nodes = ["a1", "b1", "c1"]`)}
	rec := fleet.Group{Takeovers: []fleet.Takeover{{Node: "c2", Spare: "c1"}}}
	w.Groups = map[string]fleet.Group{w.Spec.Spec.Groups[0].Name: rec}
	if s, _, err := Spec(spec(t, by(3)), w, noMaster); err != nil || fmt.Sprint(s.Groups[0].Nodes) != "[a1 b1 c1]" {
		t.Errorf("a former spare without any labels: %v, %v", s.Groups, err)
	}
}
