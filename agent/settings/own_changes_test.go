package settings

import (
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAOFThatIsSetForAStartIsNoDrift(t *testing.T) {
	t.Parallel()
	for want, memories := range [][]converge.Memory{{{LoadedRDB: true}, {LoadedAOF: true}}, {{}}} {
		for _, m := range memories {
			seen := observe.Seen{Facts: converge.Instance{Memory: m}}
			got := new(Checker).withoutOwnChanges(t.Context(), fleet.InstanceGoal{}, seen, []fleet.Drifted{{Name: "appendonly"}})
			if len(got) != want {
				t.Errorf("LoadedRDB %t, LoadedAOF %t: the drift is %v", m.LoadedRDB, m.LoadedAOF, got)
			}
		}
	}
}
