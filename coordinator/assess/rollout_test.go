package assess

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestARolloutThatIsYetToCome checks that a group's drift check fails as soon as its rollout is
// requested.
func TestARolloutThatIsYetToCome(t *testing.T) {
	for name, tc := range map[string]struct {
		phase    fleet.RequestPhase
		settings *fleet.Settings
		want     bool
	}{
		"it is at other groups":      {fleet.RequestWaves, nil, true},
		"the group was changed once": {fleet.RequestWaves, &fleet.Settings{Request: "earlier"}, true},
		"it has come to the group":   {fleet.RequestWaves, &fleet.Settings{Request: "r"}, false},
		"it has ended":               {fleet.RequestDone, nil, false},
	} {
		if got := isPendingSettingsChange(fleet.Request{ID: "r", Kind: fleet.RequestRollout, Phase: tc.phase}, fleet.Group{Settings: tc.settings}); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
