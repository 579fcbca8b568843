package operation_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestTurnsAtASite checks that operations that need a master do not start at a standby, and that
// promotions queue only with each other.
func TestTurnsAtASite(t *testing.T) {
	names := strings.NewReplacer("ROLLOUT", string(fleet.OperationRollout), "SITE", string(fleet.OperationSite))
	for name, tc := range map[string]struct {
		open []string
		want string
	}{
		"a rollout at a standby":            {[]string{"a ROLLOUT made standby"}, "a done group standby is not the active site"},
		"one that has begun continues":      {[]string{"a ROLLOUT one standby"}, "a one waiting for the crier"},
		"one at the active site":            {[]string{"a ROLLOUT made active"}, "a one"},
		"what needs no master":              {[]string{"a toy made standby"}, "a one"},
		"a promotion waits for no other":    {[]string{"b toy one standby", "a SITE made standby"}, "a one"},
		"no other waits for a promotion":    {[]string{"b SITE one standby", "a toy made standby"}, "a one"},
		"a promotion waits for another one": {[]string{"b SITE one standby", "a SITE made standby"}, "a made waiting for b (a toy goes through standby)"},
	} {
		announced := output("made")
		rollout, promotion := toy(announced), toy(announced)
		rollout.Name, promotion.Name = fleet.OperationRollout, fleet.OperationSite
		for i, line := range tc.open {
			tc.open[i] = names.Replace(line)
		}
		state := stateWith(tc.open...)
		state.Groups["standby"] = fleet.Group{Site: fleet.Site{Epoch: 2, State: fleet.SiteStandby}}
		state.Groups["active"] = fleet.Group{Site: fleet.Site{Epoch: 2, State: fleet.SiteActive}}
		s, _ := operation.Kinds{toy(announced), rollout, promotion}.Next(state, operation.Options{})
		if got, _, _ := strings.Cut(notify(s), " (standby)"); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
