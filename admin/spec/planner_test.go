package spec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestMembersAndRolloutsInOrder checks that members change before a rollout, unless the rollout
// supersedes an open one.
func TestMembersAndRolloutsInOrder(t *testing.T) {
	a, b := fleet.GroupSpec{Name: "a"}, fleet.GroupSpec{Name: "b"}
	p := specdiff.Plan{Set: []specdiff.Set{{Group: a, Rolls: true}, {Group: b, Rolls: true}}, Reshape: []specdiff.Reshape{{Group: a, Rolled: true}, {Group: b}}}
	var got []string
	for _, op := range Operations(p, specdiff.Asked{}, new(admin.Session).NewOperation) {
		got = append(got, string(op.Kind)+" "+strings.Join(op.Groups, ","))
	}
	if diff := cmp.Diff([]string{"change-group b", "rollout a,b", "change-group a"}, got); diff != "" {
		t.Error(diff)
	}
}

// TestManyGroupsInOneApply checks that operations are split to fit in a Consul transaction.
func TestManyGroupsInOneApply(t *testing.T) {
	var p specdiff.Plan
	for i := range 60 {
		p.Drop = append(p.Drop, fmt.Sprint("g", i))
		p.Set = append(p.Set, specdiff.Set{Group: fleet.GroupSpec{Name: fmt.Sprint("s", i)}})
	}
	groups := 0
	for _, op := range Operations(p, specdiff.Asked{}, new(admin.Session).NewOperation) {
		if len(op.Groups) > 31 { // 128 operations, four for a group
			t.Errorf("a request has %d groups", len(op.Groups))
		}
		groups += len(op.Groups)
	}
	if groups != 120 {
		t.Errorf("%d groups are asked for, want 120", groups)
	}
}
