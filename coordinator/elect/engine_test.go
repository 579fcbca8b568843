package elect_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAVersionOfTheEngine checks that a node is eligible if it has the version or will install it.
func TestAVersionOfTheEngine(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ version, install, out string }{
		{"8.0", "", ""},
		{"8.2", "", "redis 8.2 is not installed"},
		{"8.2", fleet.InstallApt, ""},
	} {
		r := report("n1")
		r.Report.OtherEngines = []fleet.EngineReport{{Name: "redis", Version: "8.0.2"}}
		g := group().WithEngine(fleet.EngineSpec{Name: "redis", Version: tc.version, Install: tc.install})
		if got := elect.Candidates(g, map[string]fleet.ReportRecord{"n1": r})[0].Out; !strings.Contains(got, tc.out) || (got == "") != (tc.out == "") {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}

func TestASentinelNeedsTheVersionToo(t *testing.T) {
	t.Parallel()
	g := group().WithEngine(fleet.EngineSpec{Name: "redis", Version: "8.2"})
	g.Nodes, g.Sentinel.Nodes = []string{"n2"}, []string{"n1"}
	r := report("n1")
	for _, c := range elect.Candidates(g, map[string]fleet.ReportRecord{"n1": r}) {
		if c.Node == "n1" && c.Out == "redis 8.2 is not installed" {
			return
		}
	}
	t.Error("n1 is not out for its engine")
}
