package operator

import (
	"errors"
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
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

// The pods must get a higher memory limit before the fleet accepts a maxmemory that needs it.
func TestRefusalOfSmallPodsIsRecognized(t *testing.T) {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	assesstest.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Memory = 512 << 20 })
	g := state.Spec.Spec.Groups[0]
	for maxmemory, want := range map[string]bool{"256mb": false, "2gb": true} {
		g.Config = fleet.Directives{"maxmemory": {maxmemory}}
		if got, _ := errors.AsType[unsupportedError](classifyRefusal(state, g, errors.New("refused"))); got.tooSmall != want {
			t.Errorf("%s: got tooSmall=%t", maxmemory, got.tooSmall)
		}
	}
}

func TestRefusalsOfOldPodsAreRecognized(t *testing.T) {
	refused := errors.New("refused")
	problem := func(text string) error { return &admin.InvalidSpecError{Problems: []string{"resource:3: " + text}} }
	for name, tc := range map[string]struct {
		err                   error
		version               string
		newAgent              bool
		unsupported, oldAgent bool
	}{
		"accepted":             {version: "6.2.6"},
		"old agent":            {err: refused, version: "7.0.15", unsupported: true, oldAgent: true},
		"old agent and engine": {err: refused, version: "6.2.6", unsupported: true, oldAgent: true},
		"old engine":           {err: refused, version: "6.2.6", newAgent: true, unsupported: true},
		"another reason":       {err: refused, version: "7.0.15", newAgent: true},
		"invalid value":        {err: problem("redis 6.2.6 refuses the value"), version: "6.2.6"},
		"unknown directive":    {err: problem("redis 7.0.15 does not know this directive"), unsupported: true},
	} {
		t.Run(name, func(t *testing.T) {
			state := assesstest.Healthy(fleet.Sentinel, 3)
			g := state.Spec.Spec.Groups[0]
			g.Durability, g.OnIsolation = fleet.Synchronous, "continue"
			for node, r := range state.Reports {
				if !tc.newAgent {
					r.Report.Protocol = 0 // as 0.6.0 reports
				}
				r.Report.Engines = []fleet.EngineReport{{Name: "redis", Version: tc.version}}
				state.Reports[node] = r
			}
			got, is := errors.AsType[unsupportedError](classifyRefusal(state, g, tc.err))
			if is != tc.unsupported || got.oldAgent != tc.oldAgent {
				t.Errorf("got unsupported=%t oldAgent=%t, want %t and %t", is, got.oldAgent, tc.unsupported, tc.oldAgent)
			}
		})
	}
}
