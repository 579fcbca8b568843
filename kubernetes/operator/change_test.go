package operator

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestApplyWarnings(t *testing.T) {
	var w applyWarnings
	for _, text := range []string{
		"warning: resource:12: group[0].sentinel.down_after: too short", "warning: group shop: this spec undoes revision 2",
		"warning: search indexes do not move", "This needs a rolling restart of 1 group.",
	} {
		w.Progress(text)
	}
	if got := fmt.Sprint(w.ofSpec, w.ofChange); got != "[spec.downAfter: too short] [search indexes do not move]" {
		t.Errorf("got %s", got)
	}
}

func TestRefusalsOfOldPodsAreRecognized(t *testing.T) {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	g := state.Spec.Spec.Groups[0]
	g.Durability, g.EngineVersion = fleet.Synchronous, "6.2"
	for newAgents, pattern := range map[bool]*regexp.Regexp{false: oldAgent, true: oldEngine} {
		for node, r := range state.Reports {
			r.Report.KnowsSynchronous = newAgents
			state.Reports[node] = r
		}
		if why := specdiff.CannotBeSynchronous(state, g); !pattern.MatchString(why) {
			t.Errorf("%s does not match %q", pattern, why)
		}
	}
}
