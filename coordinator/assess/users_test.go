package assess_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestVerdictsOnUsers(t *testing.T) {
	other := func(state fleet.State) { state.Spec.Spec.Groups[0].Users = nil }
	for want, edit := range map[string]func(fleet.State){
		"serving true none; users match on 6 instances":                            func(fleet.State) {},
		"serving false the group has the users shop, but the stored spec has none": other,
		"serving false the group's users differ from the spec":                     func(state fleet.State) { state.Spec.Spec.Groups[0].Users = []fleet.UserSpec{{Name: "audit"}} },
		"verifying true none; users match": func(state fleet.State) {
			other(state)
			assesstest.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying })
		},
		"serving false the latest user changes have not reached every instance yet.": func(state fleet.State) {
			state.Operations["r"] = fleet.Operation{Kind: fleet.OperationUsers, Groups: []string{"main"}, Phase: fleet.OperationApplying}
		},
		"serving false users changed manually in redis-main-6379 on n2: one, two (redfleet apply --settings main": func(state fleet.State) {
			assesstest.Redis(state, "n1").Users = &fleet.UsersReport{Validated: 2}
			assesstest.Redis(state, "n2").Users = &fleet.UsersReport{ManualChanges: []string{"one", "two"}}
		},
	} {
		state, users := assesstest.Healthy(fleet.Sentinel, 3), []fleet.UserSpec{{Name: "shop"}}
		state.Spec.Spec.Groups[0].Users, state.Operations = users, map[string]fleet.Operation{}
		assesstest.EditGroup(state, func(g *fleet.Group) { g.UserList.Users = users })
		edit(state)
		a := assess.Group(state, "main")
		c := a.Checks[slices.IndexFunc(a.Checks, func(c fleet.Check) bool { return c.Name == assess.CheckDrift })]
		if got := fmt.Sprintf("%s %v %s.", a.State, c.OK, c.Seen); !strings.HasPrefix(got, want) || !slices.Equal(a.Users, []string{"shop"}) {
			t.Errorf("%s, users %v\nwant %s", got, a.Users, want)
		}
	}
}
