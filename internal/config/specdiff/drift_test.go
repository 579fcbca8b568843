package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestOnDrift checks that the policy changes live and that the plan states what happens to each
// drifted setting.
func TestOnDrift(t *testing.T) {
	for name, tc := range map[string]struct {
		policy     string
		again      []string
		line, then string
	}{
		"as it is":        {fleet.OnDriftLeave, nil, "", "kept; use --settings main to revert it|kept; use --settings main to revert it|kept until the sentinel restarts"},
		"revert":          {fleet.OnDriftRevert, nil, "main n1,n2,n3 on_drift: leave → revert (live)", "kept: why|the agent will revert it|the agent will revert it"},
		"settings, again": {"", []string{"main"}, "reapply settings", "reverted by this plan|reverted by this plan|kept until the sentinel restarts"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		for _, g := range state.Goals {
			for i := range g.Instances {
				g.Instances[i].Engine, g.Instances[i].Service = fleet.EngineRedis, state.Spec.Spec.Groups[0].Service
			}
		}
		server := assesstest.Redis(state, "n2")
		server.ManualChanges, server.Redis.Drift = []fleet.Drifted{{Name: "hz", Is: "77", Want: "10", Left: "why"}}, []string{"hz", "timeout"}
		assesstest.SentinelOn(state, "n3").ManualChanges = []fleet.Drifted{{Name: "quorum", Is: "1", Want: "2"}}
		next, deployed := state.Spec.Spec.WithDefaults(), plan.DeployedSpecs(state)
		next.Groups[0].OnDrift = tc.policy
		p := Compare(next.WithDefaults(), state, deployed, tc.again...)
		saved := Save("test", p, state, nil, Asked{}, false)
		var lines, then []string
		for _, l := range saved.Lines {
			lines = append(lines, l.String())
		}
		for _, h := range saved.ByHand {
			then = append(then, h.Then)
		}
		if len(lines) != min(1, len(tc.line)) || !strings.Contains(strings.Join(lines, ""), tc.line) || strings.Join(then, "|") != tc.then || p.Restated != (name == "revert") {
			t.Errorf("%s: %q, %+v", name, lines, saved.ByHand)
		}
	}
}
