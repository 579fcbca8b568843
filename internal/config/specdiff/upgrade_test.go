package specdiff_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestPlanOfAnUpgrade plans with the master on n1 and without querying a local engine.
func TestPlanOfAnUpgrade(t *testing.T) {
	t.Parallel()
	runs := func(version string, nodes ...string) func(fleet.State) {
		return func(state fleet.State) {
			for _, node := range nodes {
				assesstest.Redis(state, node).Redis.Version = version
				state.InstanceGoal(node, "main", fleet.KindRedis).EngineVersion = version[:3]
			}
		}
	}
	rolling := func(state fleet.State) {
		assesstest.Redis(state, "n1").Redis = nil
		state.Operations["r"] = fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationCanary, Groups: []string{"main"}}
	}
	redis8, valkey := fleet.EngineSpec{Name: "redis", Version: "8.0"}, fleet.EngineSpec{Name: "valkey", Version: "8.1", Install: "apt"}
	for name, tc := range map[string]struct {
		to   fleet.EngineSpec
		edit func(fleet.State)
		want []string
	}{
		"forward": {redis8, runs(""), []string{"n1,n2,n3 engine: redis 7.0.15 → redis 8.0 (restart)", "n1,n2,n3 switch the sentinels to redis 8.0 (restart)",
			"n1 switch over the master (failover) the point of no return: redis 7.0.15 cannot read the data of redis 8.0.2"}},
		"within a format":    {fleet.EngineSpec{Name: "redis", Version: "7.0"}, runs(""), []string{"engine:", "the sentinels", "the master restarts last"}},
		"by apt":             {valkey, runs(""), []string{"n1,n2,n3 apt fetches valkey 8.1 (live)", "engine:", "the sentinels", "the point of no return"}},
		"a canary goes back": {fleet.EngineSpec{Name: "redis"}, runs("8.0.2", "n2"), []string{"main n2 engine: redis 8.0.2 → redis (restart)", "main n2 a full sync"}},
		"too late":           {fleet.EngineSpec{Name: "redis"}, runs("8.0.2", "n1", "n2"), []string{"its master on n1 runs redis 8.0.2, whose data redis 7.0.15 cannot read"}},
		"too new for Valkey": {valkey, runs("7.4.0", "n1", "n2", "n3"), []string{"runs redis 7.4.0, whose data valkey 8.1 cannot read"}},
		"a node lacks it": {redis8, func(state fleet.State) {
			assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.OtherEngines = nil })
		},
			[]string{"on n3 redis 8.0 is not installed (install it at /opt/redfleet/engines/redis-8.0/bin/redis-server"}},
		"no report":               {valkey, func(state fleet.State) { delete(state.Reports, "n3") }, []string{"n3 has no readable report"}},
		"no master":               {redis8, func(state fleet.State) { assesstest.Redis(state, "n1").Redis = nil }, []string{"the group has no known master"}},
		"no master, in a rollout": {redis8, rolling, []string{"engine:", "the sentinels"}},
		"and an older engine":     {fleet.EngineSpec{Name: "redis", Version: "7.0"}, rolling, []string{"the group has no known master"}},
		"a member more": {redis8, func(state fleet.State) {
			state.InstanceGoal("n3", "main", fleet.KindSentinel).Assigned = fleet.Held
		}, []string{"the spec also adds a member on n3"}},
		"an adopted sentinel": {redis8, func(state fleet.State) {
			r := state.Reports["n2"].Report
			r.Instance("sentinel-main-26379").Under = "redis-sentinel.service"
		}, []string{"its sentinel on n2 was adopted"}},
	} {
		state := operationtest.New(t, fleet.Sentinel, 3).W
		for _, node := range []string{"n1", "n2", "n3"} {
			assesstest.Edit(state, node, func(r *fleet.ReportRecord) {
				r.Report.HTTP, r.Report.OtherEngines = node+":6480", []fleet.EngineReport{{Name: "redis", Version: "8.0.2"}}
			})
			assesstest.Redis(state, node).Redis.Version = "7.0.15"
		}
		tc.edit(state)
		state.Spec.Spec = state.Spec.Spec.WithDefaults()
		next := fleet.Spec{Fleet: state.Spec.Spec.Fleet, Groups: []fleet.GroupSpec{state.Spec.Spec.Groups[0].WithEngine(tc.to)}}
		p := specdiff.Compare(next, state, plan.DeployedSpecs(state))
		p.ValidateSettings(t.Context(), state, nil, nil)
		lines := p.Lines(state, nil)
		for i, l := range lines {
			if len(lines) != len(tc.want) || !strings.Contains(l.String()+" "+l.Reason, tc.want[i]) {
				t.Errorf("%s: line %d is %s %s; want %q", name, i, l, l.Reason, tc.want)
			}
		}
		if len(lines) == 0 {
			t.Errorf("%s: nothing would change", name)
		}
	}
}
