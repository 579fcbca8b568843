package plan_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// polled returns the state after an election, once every node has read its goal and inspected its
// disk.
func polled(t *testing.T) fleet.State {
	t.Helper()
	state := assesstest.Fresh(fleet.Sentinel, 3)
	return recheckDisks(carryOut(state, plan.Next(state, counter())))
}

func recheckDisks(state fleet.State) fleet.State {
	for node, r := range state.Reports {
		r.Report.Epoch, r.Report.FleetID, r.Report.Instances = state.Goals[node].Epoch, state.Control.FleetID, nil
		for _, g := range state.Goals[node].Instances {
			in := fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID, Kind: g.Kind, Addr: g.Addr, State: fleet.Prepared}
			if g.Kind == fleet.KindRedis {
				in.Dataset = &fleet.Dataset{}
			}
			r.Report.Instances = append(r.Report.Instances, in)
		}
		state.Reports[node] = r
	}
	return state
}

func edit(state fleet.State, node string, do func(*fleet.InstanceReport)) {
	for i := range state.Reports[node].Report.Instances {
		if in := &state.Reports[node].Report.Instances[i]; in.Kind == fleet.KindRedis {
			do(in)
		}
	}
}

// TestSettle checks that nothing starts until every node has reinspected its disk. Newly found data
// changes the election, unless an instance may have started.
func TestSettle(t *testing.T) {
	elected := func(state fleet.State, node string) {
		rec := state.Groups["main"]
		rec.Decision.Node, rec.Decision.Master.Host = node, state.Reports[node].Report.Address
		state.Groups["main"] = rec
	}
	data := func(in *fleet.InstanceReport) { in.Dataset = &fleet.Dataset{Present: true} }
	for name, tc := range map[string]struct {
		edit   func(fleet.State)
		waits  string // substring of the reason in the goals; empty if all may start
		master string
		fresh  bool
	}{
		"nothing new":             {func(fleet.State) {}, "", "n1", true},
		"a backup since":          {func(state fleet.State) { edit(state, "n2", data) }, "", "n2", false},
		"another one was as good": {func(state fleet.State) { elected(state, "n2") }, "", "n2", true},
		"two backups":             {func(state fleet.State) { edit(state, "n2", data); edit(state, "n3", data) }, "data that may be unrelated", "n1", false},
		"the master's address changed since": {func(state fleet.State) {
			assesstest.Edit(state, "n1", func(r *fleet.ReportRecord) { r.Report.Address = "10.0.9.1" })
		}, "", "n1", true},
		"a node has not looked": {func(state fleet.State) {
			r := state.Reports["n3"]
			r.Report.Epoch = 0
			state.Reports["n3"] = r
		}, "rechecking its disk", "n1", true},
		"a node lacks the password": {func(state fleet.State) { edit(state, "n3", func(in *fleet.InstanceReport) { in.State = fleet.Absent }) }, "rechecking its disk", "n1", true},
		"a machine failed its preflight": {func(state fleet.State) {
			edit(state, "n3", func(in *fleet.InstanceReport) { in.State, in.Reason = fleet.Absent, fleet.Unfit+", so nothing" })
		}, "", "n1", true},
		"an older agent started the master": {func(state fleet.State) {
			edit(state, "n1", func(in *fleet.InstanceReport) { in.State = fleet.Running })
			edit(state, "n2", data)
		}, "", "n1", true},
		"an older agent started a sentinel": {func(state fleet.State) {
			assesstest.SentinelOn(state, "n3").State = fleet.Running
			edit(state, "n2", data)
		}, "", "n1", true},
		"an engine was removed since": {func(state fleet.State) {
			assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Engines = []fleet.EngineReport{{Name: fleet.EngineValkey}} })
			edit(state, "n2", data)
		}, "rechecking its disk", "n1", true},
		"an older coordinator let them start": {func(state fleet.State) {
			for _, g := range state.Goals {
				for i := range g.Instances {
					seed := *g.Instances[i].Seed
					seed.Await = ""
					g.Instances[i].Seed = &seed
				}
			}
			edit(state, "n2", data)
		}, "", "n1", true},
		"goals of a plan that was cut do not count": {func(state fleet.State) {
			state.Control.Committed = 0
			edit(state, "n2", data)
		}, "rechecking its disk", "n1", true},
	} {
		t.Run(name, func(t *testing.T) {
			state := polled(t)
			tc.edit(state)
			state = carryOut(state, plan.Next(state, counter()))
			rec := state.Groups["main"]
			if rec.Decision.Node != tc.master || rec.Fresh != tc.fresh || (rec.WhyWaiting == "") != (tc.waits == "") || !strings.Contains(rec.WhyWaiting, tc.waits) {
				t.Errorf("%+v", rec)
			}
			if at := state.Reports[tc.master].Report.Address; rec.Decision.Master.Host != at {
				t.Errorf("the master is to be at %s, and %s is at %s", rec.Decision.Master, tc.master, at)
			}
			for node, g := range state.Goals {
				if seed := g.Instances[0].Seed; seed == nil || seed.Await != rec.WhyWaiting || seed.Master != rec.Decision.Master {
					t.Errorf("the goal of %s is %+v", node, seed)
				}
			}
		})
	}
}

// TestSettleKeepsMastersApart checks that confirming an election still counts other groups'
// masters, even under the zone rule.
func TestSettleKeepsMastersApart(t *testing.T) {
	state := polled(t)
	for node, zone := range map[string]string{"n1": "a", "n2": "a", "n3": "b"} {
		assesstest.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Zone = zone })
	}
	rec := state.Groups[assesstest.Group]
	rec.Decision.Node, rec.Decision.Master, rec.Decision.Rule = "n2", assesstest.Server("n2"), elect.RuleZone
	state.Groups[assesstest.Group] = rec
	state.Groups["other"] = fleet.Group{Format: fleet.Format, ID: "o", Name: "other", Phase: fleet.PhaseServing, Decision: fleet.Decision{Node: "n1"}}
	state = carryOut(state, plan.Next(state, counter()))
	if rec := state.Groups[assesstest.Group]; rec.WhyWaiting != "" || rec.Decision.Node != "n2" {
		t.Errorf("%+v", rec)
	}
}
