package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestUnknownPreferredPlace(t *testing.T) {
	for name, c := range map[string]struct {
		place           fleet.PreferredMasterSpec
		refused, warned string
	}{
		"a member":        {fleet.PreferredMasterSpec{Nodes: []string{"n2"}}, "", ""},
		"a typo":          {fleet.PreferredMasterSpec{Nodes: []string{"n22"}}, `names "n22"`, "names n22"},
		"a former member": {fleet.PreferredMasterSpec{Nodes: []string{"n7"}}, "", "names n7"},
		"an empty zone":   {fleet.PreferredMasterSpec{Zone: "x"}, "", "no server of the group is in that zone"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Members = &fleet.Membership{Retired: []string{"n7"}} })
		next := state.Spec.Spec.WithDefaults()
		next.Groups[0].PreferredMaster = c.place
		for _, texts := range [][2]string{
			{strings.Join(Compare(next, state, nil).Refused, "; "), c.refused},
			{strings.Join(state.PreferenceWarnings(next.Groups[0]), "; "), c.warned},
		} {
			if got, want := texts[0], texts[1]; !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
	}
}
