//go:build integration

package replace_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestANodeInManyGroups checks that each step fits in a Consul transaction (hazard K3) and that no
// group is skipped.
func TestANodeInManyGroups(t *testing.T) {
	to := operationtest.New(t, fleet.Sentinel, 3)
	const all = 70
	for i := range all - 1 {
		g, rec := to.W.Spec.Spec.Groups[0], to.W.Groups[assesstest.Group]
		g.Name = fmt.Sprintf("g%02d", i)
		rec.Name, rec.ID = g.Name, "id-"+g.Name
		to.W.Spec.Spec.Groups, to.W.Groups[g.Name] = append(to.W.Spec.Spec.Groups, g), rec
	}
	to.Pass()
	to.Dead["n3"] = true
	to.Pass()
	to.Join("n4")
	to.Ask("n3", "n4")
	to.Until("replaced", 200, to.Done)
	if to.Largest < all || to.Largest > 127 || to.Most != 50 {
		t.Errorf("the largest step has %d records, and one changes %d groups; 127 records fit beside the check of the lease", to.Largest, to.Most)
	}
	told := 0
	for _, e := range to.Told {
		if strings.HasPrefix(e.What, "replacement of n3 with n4") {
			told++
		}
	}
	if told != all {
		t.Errorf("%d events tell of the change of %d groups", told, all)
	}
	if got := len(to.W.Requests["r0"].Groups); got != all {
		t.Errorf("the request was about %d groups, want %d", got, all)
	}
	for name, rec := range to.W.Groups {
		if m := rec.Members; m == nil || !slices.Equal(m.Servers, []string{"n1", "n2", "n4"}) || m.Forget != nil || m.Forgets != 2 {
			t.Errorf("the members of %s are %+v", name, m)
		}
	}
}
