package assess_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestCredentialsDuringARotation checks that outdated credentials are tolerated only while a
// rotation waits for the instance.
func TestCredentialsDuringARotation(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		version int
		phase   fleet.OperationPhase
		ok      bool
	}{
		"its step is on the way":       {2, fleet.OperationSwitching, true},
		"the rotation has ended":       {2, fleet.OperationDone, false},
		"it has made its step already": {1, fleet.OperationGrace, false},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		rec := state.Groups[assesstest.Group]
		rec.CredentialsVersion = c.version
		state.Groups[rec.Name], state.Operations = rec, map[string]fleet.Operation{"r": {Kind: fleet.OperationRotate, Phase: c.phase, Groups: []string{rec.Name}}}
		state.Reports["n2"].Report.Instances[0].Redis.MasterAuthOK = false
		if ok := slices.ContainsFunc(assess.Group(state, rec.Name).Checks, func(c fleet.Check) bool { return c.Name == "credentials" && c.OK }); ok != c.ok {
			t.Errorf("%s: the check holds: %v", name, ok)
		}
	}
}
