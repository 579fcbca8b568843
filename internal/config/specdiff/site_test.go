package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestChangesOfTheSite(t *testing.T) {
	other := &fleet.SiteSpec{Servers: []string{"10.9.0.1"}}
	for name, tc := range map[string]struct {
		state   fleet.State
		site    *fleet.SiteSpec
		refused string
	}{
		"it gets one":           {assesstest.Healthy(fleet.Sentinel, 3), other, ""},
		"it becomes a standby":  {assesstest.Healthy(fleet.Sentinel, 3), &fleet.SiteSpec{Servers: other.Servers, Standby: true}, "recreated to become a standby"},
		"other servers":         {assesstest.AtSite(fleet.Site{Epoch: 1, State: fleet.SiteStandby}), other, ""},
		"the active one leaves": {assesstest.AtSite(fleet.Site{Epoch: 1, State: fleet.SiteActive}), nil, ""},
		"the standby leaves":    {assesstest.AtSite(fleet.Site{Epoch: 1, State: fleet.SiteStandby}), nil, "only at the active site"},
	} {
		state := tc.state
		for _, g := range state.Goals {
			for i := range g.Instances {
				g.Instances[i].Engine, g.Instances[i].Service = fleet.EngineRedis, state.Spec.Spec.Groups[0].Service
			}
		}
		next := state.Spec.Spec.WithDefaults()
		next.Groups[0].Site = tc.site
		p := Compare(next, state, plan.DeployedSpecs(state))
		if refused := strings.Join(p.Refused, ""); !strings.Contains(refused, tc.refused) || (refused == "") != (tc.refused == "") || p.Restated != (refused == "") {
			t.Errorf("%s: %q, restated %t", name, refused, p.Restated)
		}
	}
}

func TestAClusterGetsASiteApartFromScaling(t *testing.T) {
	for more, refused := range []bool{false, true} {
		state := assesstest.HealthyCluster(3, 3, 1)
		next := state.Spec.Spec.WithDefaults()
		next.Groups[0].Site = &fleet.SiteSpec{Servers: []string{"10.9.0.1:6379"}}
		next.Groups[0].Shards += more
		got := strings.Join(Compare(next, state, plan.DeployedSpecs(state)).Refused, "; ")
		if strings.Contains(got, "apply that change first") != refused {
			t.Errorf("with %d more shards: %q", more, got)
		}
	}
}

func TestANewStandbyGetsNoMaster(t *testing.T) {
	state := assesstest.Fresh(fleet.Sentinel, 3)
	next := state.Spec.Spec.WithDefaults()
	next.Groups[0].Site = &fleet.SiteSpec{Servers: []string{"10.9.0.1"}, Standby: true}
	rec, _, err := Record(nil, next, Plan{Make: next.Groups}, nil, nil)
	errtest.Must(t, err)
	state.Spec = &rec
	mint := func() string { return "id" }
	g := next.Groups[0]
	created := plan.Next(state, mint)
	state.Groups = map[string]fleet.Group{g.Name: created.Create[0]}
	then := plan.Next(state, mint)
	if len(created.Goals) != 3 || len(then.Update) != 1 || then.Update[0].Phase != fleet.PhaseServing || then.Goals[0].Instances[0].Seed != nil {
		t.Fatalf("%+v", then)
	}
	for _, goal := range append(created.Goals, then.Goals...) {
		if s := goal.Instances[0].Site; s == nil || s.State != fleet.SiteStandby {
			t.Errorf("%s has %+v", goal.Node, s)
		}
	}
}
