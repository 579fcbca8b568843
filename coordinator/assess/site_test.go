package assess_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/trouble"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestVerdictsOnSites(t *testing.T) {
	on := func(edit func(*fleet.SiteReport), nodes ...string) func(fleet.World) {
		return func(w fleet.World) {
			for _, node := range nodes {
				edit(assesstest.Redis(w, node).Site)
			}
		}
	}
	cut, all := func(r *fleet.SiteReport) { r.Link, r.Reached, r.Waits = false, 0, "why" }, []string{"n1", "n2", "n3"}
	for name, tc := range map[string]struct {
		state fleet.SiteState
		edit  func(fleet.World)
		want  string
	}{
		"in step":               {fleet.SiteStandby, on(nil), "standby [] 2 up 0: it follows the other site with 3 servers, less than 64 KiB behind"},
		"a little behind":       {fleet.SiteStandby, on(func(r *fleet.SiteReport) { r.Behind = assess.MaxLag }, all...), "standby [] 2 up 16777216: it follows the other site with 3 servers, 16 MiB behind"},
		"one far behind":        {fleet.SiteStandby, on(func(r *fleet.SiteReport) { r.Behind = 32 << 20 }, "n2"), "degraded [CheckFails] 2 up 0: it is the standby, but n2 is 32 MiB behind the other site"},
		"two have no link":      {fleet.SiteStandby, on(cut, "n1", "n3"), "degraded [CheckFails] 2 up 0: it is the standby, but n1 does not follow the other site (why); n3 does"},
		"none has":              {fleet.SiteStandby, on(cut, all...), "degraded [CheckFails] 0 down 0: it is the standby, but n1 does not follow the other site (why)."},
		"an old agent":          {fleet.SiteStandby, func(w fleet.World) { assesstest.Redis(w, "n2").Site = nil }, "the agent on n2 tells nothing of the sites"},
		"fenced":                {fleet.SiteFenced, on(nil), "down [NoMaster] 2  0: it is fenced, since the other site was promoted under epoch 2"},
		"stopped":               {fleet.SiteStopped, on(nil), "down [NoMaster] 2  0: it follows no more"},
		"being promoted":        {fleet.SiteChoosing, on(nil), "down [NoMaster] 2  0: it is being promoted"},
		"active, alone":         {fleet.SiteActive, on(cut, all...), "serving [] 0  0: n1 serves"},
		"one has no role":       {fleet.SiteActive, on(func(r *fleet.SiteReport) { r.Detached = true }, "n2"), "degraded [CheckFails] 2  0: n1 serves, but n2 has no role"},
		"both are active":       {fleet.SiteActive, on(func(r *fleet.SiteReport) { r.Rival = true }, all...), "n1 serves, but the other site is active under the same epoch"},
		"an agent knows first":  {fleet.SiteActive, on(func(r *fleet.SiteReport) { r.Site = fleet.Site{Epoch: 3, State: fleet.SiteFenced} }, "n3"), "fenced, since the other site was promoted under epoch 3"},
		"it began as a standby": {fleet.SiteActive, func(w fleet.World) { assesstest.EditGroup(w, func(g *fleet.Group) { g.WriteProved = false }) }, "serving []"},
	} {
		w := assesstest.AtSite(fleet.Site{Epoch: 2, State: tc.state})
		tc.edit(w)
		a := assess.Group(w, "main")
		var troubles []trouble.Kind
		for _, found := range trouble.Find(w, []fleet.Assessment{a}) {
			troubles = append(troubles, found.Kind)
		}
		got := fmt.Sprintf("%s %s %d %s %d: %s", a.State, troubles, a.Site.Reached, a.Site.Link, a.Site.LagBytes, a.Reason)
		if !strings.Contains(got, tc.want) || assess.Verified(a) != strings.Contains(tc.want, "[]") || a.Topology != fleet.Sentinel {
			t.Errorf("%s: %s\nwant %s\n%+v", name, got, tc.want, a.Checks)
		}
	}
	w := assesstest.AtSite(fleet.Site{Epoch: 2, State: fleet.SiteActive})
	w.Spec.Spec.Groups[0].Site = nil
	if a := assess.Group(w, "main"); a.Site != nil || a.Checks[len(a.Checks)-1].Name == assess.CheckSite {
		t.Errorf("a group that has left the pair is judged as one of it: %+v", a)
	}
}
