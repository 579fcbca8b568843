package replace_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestThePreferenceFollowsAReplacement(t *testing.T) {
	for _, c := range []struct{ preferred, with, want string }{
		{"n4", "n5", "n5"},
		{"n1 n4", "", "n1"},
		{"n4", "", "n4"},
	} {
		f := operationtest.New(t, fleet.Sentinel, 4)
		f.Join("n5")
		f.W.Spec.Spec.Groups[0].PreferredMaster.Nodes = strings.Fields(c.preferred)
		f.Ask("n4", c.with)
		if got := strings.Join(f.W.Spec.Spec.Groups[0].PreferredMaster.Nodes, " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
