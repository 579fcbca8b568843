package plan_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

const gib = 1 << 30

func setMemory(state fleet.State, sizes map[string]int64) {
	for node, bytes := range sizes {
		assesstest.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Memory = bytes })
	}
}

// checkLimit checks the maxmemory in every server's goal.
func checkLimit(t *testing.T, state fleet.State, want string) {
	t.Helper()
	for _, node := range []string{"n1", "n2", "n3"} {
		if got := plan.Server(state, state.Groups["main"], node).Config.Value("maxmemory"); got != want {
			t.Errorf("maxmemory on %s is %q, want %q", node, got, want)
		}
	}
}

func TestChosenMemory(t *testing.T) {
	const half = "2147483648b"
	hasData := func(memory int64) func(fleet.State) {
		return func(state fleet.State) {
			edit(state, "n2", func(in *fleet.InstanceReport) { in.Dataset = &fleet.Dataset{Present: true, Memory: memory} })
		}
	}
	sets := func(value string) func(fleet.State) {
		return func(state fleet.State) { state.Spec.Spec.Groups[0].Config = fleet.Directives{"MaxMemory": {value}} }
	}
	shares := func(protocol int) func(fleet.State) {
		return func(state fleet.State) {
			other := fleet.GroupSpec{Name: "other", Nodes: []string{"n2", "n4"}, Port: 7000, Config: fleet.Directives{"maxmemory": {"3gb"}}}
			state.Spec.Spec.Groups = append(state.Spec.Spec.Groups, other)
			assesstest.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Protocol = protocol })
		}
	}
	for name, tc := range map[string]struct {
		before, rechecked func(fleet.State)
		want              string
	}{
		"half of the smallest node": {want: half},
		"the spec has a limit":      {before: sets("3gb"), want: "3gb"},
		"the spec asks for none":    {before: sets("0"), want: "0"},
		"a shared node":             {before: shares(fleet.Protocol), want: half},
		"one that 0.6.0 refuses":    {before: shares(0)},
		"data that fits":            {rechecked: hasData(gib), want: half},
		"data that does not fit":    {rechecked: hasData(2 * gib)},
		"data of unknown size":      {rechecked: hasData(0)},
		"elected by 0.6.0": {want: half, rechecked: func(state fleet.State) {
			assesstest.EditGroup(state, func(g *fleet.Group) { g.MemoryLimit = 0 })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			state := assesstest.Fresh(fleet.Sentinel, 3)
			setMemory(state, map[string]int64{"n1": 8 * gib, "n2": 4 * gib, "n3": 16 * gib})
			if tc.before != nil {
				tc.before(state)
			}
			state = recheckDisks(carryOut(state, plan.Next(state, counter())))
			if tc.rechecked != nil {
				tc.rechecked(state)
			}
			for range 2 { // the second plan must not bring back a limit from the first goals
				state = carryOut(state, plan.Next(state, counter()))
				checkLimit(t, state, tc.want)
			}
		})
	}
}

func TestChosenMemoryOfACluster(t *testing.T) {
	state := assesstest.FreshCluster(3, 3, 1) // two servers share 8 GiB
	checkLimit(t, carryOut(state, plan.Next(state, counter())), "2147483648b")
}

func TestExistingGroupGetsNoLimit(t *testing.T) {
	state := served(t)
	setMemory(state, map[string]int64{"n1": gib, "n2": gib, "n3": gib})
	checkLimit(t, carryOut(state, plan.Next(state, counter())), "")
	rec := plan.NewSettings(state, state.Groups["main"], state.Spec.Spec.Groups[0], fleet.Operation{MemoryLimit: gib})
	if rec.Settings.Config.SetsMemory() {
		t.Errorf("a change of settings gives it %v", rec.Settings.Config)
	}
}

func TestChosenMemoryLasts(t *testing.T) {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	assesstest.EditGroup(state, func(g *fleet.Group) { g.MemoryLimit = gib })
	state = carryOut(state, plan.Next(state, counter()))
	assesstest.EditGroup(state, func(g *fleet.Group) { g.MemoryLimit = 0 }) // as a leader of 0.6.0 or a recovery does
	setMemory(state, map[string]int64{"n1": gib / 2})
	state = carryOut(state, plan.Next(state, counter()))
	checkLimit(t, state, "1073741824b")
	if config := plan.DeployedSpecs(state)["main"].Config; len(config) > 0 {
		t.Errorf("the deployed spec has %v", config)
	}
	for _, step := range []struct {
		config fleet.Directives
		raise  int64
		want   string
	}{
		{fleet.Directives{"hz": {"20"}}, 0, "1073741824b"},
		{fleet.Directives{"maxmemory": {"0"}}, 0, "0"},
		{nil, 0, "1073741824b"},
		{nil, 2 * gib, "2147483648b"},
		{nil, gib, "2147483648b"},
	} {
		g := state.Spec.Spec.Groups[0]
		g.Config = step.config
		state.Groups["main"] = plan.NewSettings(state, state.Groups["main"], g, fleet.Operation{MemoryLimit: step.raise})
		state = carryOut(state, plan.Next(state, counter()))
		checkLimit(t, state, step.want)
	}
}
