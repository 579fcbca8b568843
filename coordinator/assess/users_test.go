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

func knows(w fleet.State, node string, users bool) {
	r := w.Reports[node]
	r.Report.KnowsTLS = users
	w.Reports[node] = r
}

func TestVerdictsOnUsers(t *testing.T) {
	other := func(w fleet.State) { w.Spec.Spec.Groups[0].Users = nil }
	for want, edit := range map[string]func(fleet.State){
		"serving true none; users match on 6 instances":                            func(fleet.State) {},
		"serving false the group has the users shop, but the stored spec has none": other,
		"serving false the group's users differ from the spec":                     func(w fleet.State) { w.Spec.Spec.Groups[0].Users = []fleet.UserSpec{{Name: "audit"}} },
		"serving false redis-main-6379 on n3 has none of the group's users":        func(w fleet.State) { knows(w, "n3", false) },
		"verifying true none; users match": func(w fleet.State) {
			other(w)
			assesstest.EditGroup(w, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying })
		},
		"serving false the latest user changes have not reached every instance yet.": func(w fleet.State) {
			w.Requests["r"] = fleet.Operation{Kind: fleet.OperationUsers, Groups: []string{"main"}, Phase: fleet.OperationApplying}
		},
		"serving false users changed manually in redis-main-6379 on n2: one, two (redfleet apply --settings main": func(w fleet.State) {
			assesstest.Redis(w, "n1").Users = &fleet.UsersReport{Judged: 2}
			assesstest.Redis(w, "n2").Users = &fleet.UsersReport{ByHand: []string{"one", "two"}}
		},
	} {
		w, users := assesstest.Healthy(fleet.Sentinel, 3), []fleet.UserSpec{{Name: "shop"}}
		w.Spec.Spec.Groups[0].Users, w.Requests = users, map[string]fleet.Operation{}
		assesstest.EditGroup(w, func(g *fleet.Group) { g.Roster.Users = users })
		for _, node := range []string{"n1", "n2", "n3"} {
			knows(w, node, true)
		}
		edit(w)
		a := assess.Group(w, "main")
		c := a.Checks[slices.IndexFunc(a.Checks, func(c fleet.Check) bool { return c.Name == assess.CheckDrift })]
		if got := fmt.Sprintf("%s %v %s.", a.State, c.OK, c.Seen); !strings.HasPrefix(got, want) || !slices.Equal(a.Users, []string{"shop"}) {
			t.Errorf("%s, users %v\nwant %s", got, a.Users, want)
		}
	}
}
