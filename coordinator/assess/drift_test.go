package assess_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestDriftHasBothValues checks that drift shows the actual and desired values if reported.
func TestDriftHasBothValues(t *testing.T) {
	for values, manual := range map[string][]fleet.Drifted{
		"":                        nil,
		` (hz is "77", not "10")`: {{Name: "hz", Is: "77", Want: "10"}},
		` (hz is "77", not "10"; not reverted: why)`: {{Name: "hz", Is: "77", Want: "10", Left: "why"}},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		server := assesstest.Redis(state, "n2")
		server.Redis.Drift, server.ManualChanges = []string{"hz"}, manual
		checks := assess.Group(state, assesstest.Group).Checks
		c := checks[slices.IndexFunc(checks, func(c fleet.Check) bool { return c.Name == assess.CheckDrift })]
		if c.OK || c.Seen != "n2 has configuration drift in hz"+values {
			t.Errorf("%+v", c)
		}
	}
}
