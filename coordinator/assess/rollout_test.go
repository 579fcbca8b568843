package assess

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestARolloutThatIsYetToCome checks that a group's drift check fails as soon as its rollout is
// requested.
func TestARolloutThatIsYetToCome(t *testing.T) {
	for name, tc := range map[string]struct {
		phase    fleet.OperationPhase
		settings *fleet.Settings
		want     bool
	}{
		"it is at other groups":      {fleet.OperationWaves, nil, true},
		"the group was changed once": {fleet.OperationWaves, &fleet.Settings{Request: "earlier"}, true},
		"it has come to the group":   {fleet.OperationWaves, &fleet.Settings{Request: "r"}, false},
		"it has ended":               {fleet.OperationDone, nil, false},
	} {
		if got := isPendingSettingsChange(fleet.Operation{ID: "r", Kind: fleet.OperationRollout, Phase: tc.phase}, fleet.Group{Settings: tc.settings}); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
