package assess_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestIndispensableZones(t *testing.T) {
	t.Parallel()
	// Each letter is the zone of a node.
	for zones, want := range map[string]string{"abc": "", "aaa": "", "aab": "zone a", "abb": "zone b", "aabbc": "", "aaabc": "zone a"} {
		state := at.Healthy(fleet.Sentinel, len(zones))
		for i, zone := range zones {
			at.Edit(state, fmt.Sprint("n", i+1), func(r *fleet.ReportRecord) { r.Report.Zone = string(zone) })
		}
		a := assess.Group(state, at.Group)
		reported := strings.Contains(a.Reason, "would not survive the loss of "+want)
		if got := strings.Join(a.Indispensable, ","); got != want || reported != (want != "") || !assess.Verified(a) {
			t.Errorf("zones %s: got %q, want %q; the group is %s: %s", zones, got, want, a.State, a.Reason)
		}
	}
}
