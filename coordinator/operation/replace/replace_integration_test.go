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
	f := operationtest.New(t, fleet.Sentinel, 3)
	const all = 70
	for i := range all - 1 {
		g, rec := f.W.Spec.Spec.Groups[0], f.W.Groups[assesstest.Group]
		g.Name = fmt.Sprintf("g%02d", i)
		rec.Name, rec.ID = g.Name, "id-"+g.Name
		f.W.Spec.Spec.Groups, f.W.Groups[g.Name] = append(f.W.Spec.Spec.Groups, g), rec
	}
	f.Pass()
	f.Dead["n3"] = true
	f.Pass()
	f.Join("n4")
	f.Ask("n3", "n4")
	f.Until("replaced", 200, f.Done)
	if f.Largest < all || f.Largest > 127 || f.Most != 50 {
		t.Errorf("the largest step has %d records, and one changes %d groups; 127 records fit alongside the check of the lease", f.Largest, f.Most)
	}
	reported := 0
	for _, e := range f.Events {
		if strings.HasPrefix(e.What, "replacement of n3 with n4") {
			reported++
		}
	}
	if reported != all {
		t.Errorf("%d events tell of the change of %d groups", reported, all)
	}
	if got := len(f.W.Operations["r0"].Groups); got != all {
		t.Errorf("the request was about %d groups, want %d", got, all)
	}
	for name, rec := range f.W.Groups {
		if m := rec.Members; m == nil || !slices.Equal(m.Servers, []string{"n1", "n2", "n4"}) || m.Forget != nil || m.Forgets != 2 {
			t.Errorf("the members of %s are %+v", name, m)
		}
	}
}
