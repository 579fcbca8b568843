package plan_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// looked returns the state after an election, once every node has read its goal and inspected its
// disk.
func looked(t *testing.T) fleet.State {
	t.Helper()
	w := assesstest.Fresh(fleet.Sentinel, 3)
	w = carryOut(w, plan.Next(w, counter()))
	for node, r := range w.Reports {
		r.Report.Epoch, r.Report.FleetID, r.Report.Instances = w.Goals[node].Epoch, w.Control.FleetID, nil
		for _, g := range w.Goals[node].Instances {
			in := fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID, Kind: g.Kind, Addr: g.Addr, State: fleet.Prepared}
			if g.Kind == fleet.KindRedis {
				in.Dataset = &fleet.Dataset{}
			}
			r.Report.Instances = append(r.Report.Instances, in)
		}
		w.Reports[node] = r
	}
	return w
}

func edit(w fleet.State, node string, do func(*fleet.InstanceReport)) {
	for i := range w.Reports[node].Report.Instances {
		if in := &w.Reports[node].Report.Instances[i]; in.Kind == fleet.KindRedis {
			do(in)
		}
	}
}

// TestSettle checks that nothing starts until every node has reinspected its disk. Newly found data
// changes the election, unless an instance may have started.
func TestSettle(t *testing.T) {
	elected := func(w fleet.State, node string) {
		rec := w.Groups["main"]
		rec.Decision.Node, rec.Decision.Master.Host = node, w.Reports[node].Report.Address
		w.Groups["main"] = rec
	}
	data := func(in *fleet.InstanceReport) { in.Dataset = &fleet.Dataset{Present: true} }
	for name, tc := range map[string]struct {
		edit   func(fleet.State)
		waits  string // substring of the reason in the goals; empty if all may start
		master string
		fresh  bool
	}{
		"nothing new":             {func(fleet.State) {}, "", "n1", true},
		"a backup since":          {func(w fleet.State) { edit(w, "n2", data) }, "", "n2", false},
		"another one was as good": {func(w fleet.State) { elected(w, "n2") }, "", "n2", true},
		"two backups":             {func(w fleet.State) { edit(w, "n2", data); edit(w, "n3", data) }, "data that may be unrelated", "n1", false},
		"the master's address changed since": {func(w fleet.State) {
			assesstest.Edit(w, "n1", func(r *fleet.ReportRecord) { r.Report.Address = "10.0.9.1" })
		}, "", "n1", true},
		"a node has not looked": {func(w fleet.State) {
			r := w.Reports["n3"]
			r.Report.Epoch = 0
			w.Reports["n3"] = r
		}, "rechecking its disk", "n1", true},
		"a node lacks the password": {func(w fleet.State) { edit(w, "n3", func(in *fleet.InstanceReport) { in.State = fleet.Absent }) }, "rechecking its disk", "n1", true},
		"a machine failed its preflight": {func(w fleet.State) {
			edit(w, "n3", func(in *fleet.InstanceReport) { in.State, in.Reason = fleet.Absent, fleet.Unfit+", so nothing" })
		}, "", "n1", true},
		"an older agent started the master": {func(w fleet.State) {
			edit(w, "n1", func(in *fleet.InstanceReport) { in.State = fleet.Running })
			edit(w, "n2", data)
		}, "", "n1", true},
		"an older agent started a sentinel": {func(w fleet.State) {
			assesstest.SentinelOn(w, "n3").State = fleet.Running
			edit(w, "n2", data)
		}, "", "n1", true},
		"an engine was removed since": {func(w fleet.State) {
			assesstest.Edit(w, "n3", func(r *fleet.ReportRecord) { r.Report.Engines = []fleet.EngineReport{{Name: fleet.EngineValkey}} })
			edit(w, "n2", data)
		}, "rechecking its disk", "n1", true},
		"an older coordinator let them start": {func(w fleet.State) {
			for _, g := range w.Goals {
				for i := range g.Instances {
					seed := *g.Instances[i].Seed
					seed.Await = ""
					g.Instances[i].Seed = &seed
				}
			}
			edit(w, "n2", data)
		}, "", "n1", true},
		"goals of a plan that was cut do not count": {func(w fleet.State) {
			w.Control.Committed = 0
			edit(w, "n2", data)
		}, "rechecking its disk", "n1", true},
	} {
		t.Run(name, func(t *testing.T) {
			w := looked(t)
			tc.edit(w)
			w = carryOut(w, plan.Next(w, counter()))
			rec := w.Groups["main"]
			if rec.Decision.Node != tc.master || rec.Fresh != tc.fresh || (rec.Looking == "") != (tc.waits == "") || !strings.Contains(rec.Looking, tc.waits) {
				t.Errorf("%+v", rec)
			}
			if at := w.Reports[tc.master].Report.Address; rec.Decision.Master.Host != at {
				t.Errorf("the master is to be at %s, and %s is at %s", rec.Decision.Master, tc.master, at)
			}
			for node, g := range w.Goals {
				if seed := g.Instances[0].Seed; seed == nil || seed.Await != rec.Looking || seed.Master != rec.Decision.Master {
					t.Errorf("the goal of %s says %+v", node, seed)
				}
			}
		})
	}
}

// TestSettleKeepsMastersApart checks that confirming an election still counts other groups'
// masters, even under the zone rule.
func TestSettleKeepsMastersApart(t *testing.T) {
	w := looked(t)
	for node, zone := range map[string]string{"n1": "a", "n2": "a", "n3": "b"} {
		assesstest.Edit(w, node, func(r *fleet.ReportRecord) { r.Report.Zone = zone })
	}
	rec := w.Groups[assesstest.Group]
	rec.Decision.Node, rec.Decision.Master, rec.Decision.Rule = "n2", assesstest.Server("n2"), elect.RuleZone
	w.Groups[assesstest.Group] = rec
	w.Groups["other"] = fleet.Group{Format: fleet.Format, ID: "o", Name: "other", Phase: fleet.PhaseServing, Decision: fleet.Decision{Node: "n1"}}
	w = carryOut(w, plan.Next(w, counter()))
	if rec := w.Groups[assesstest.Group]; rec.Looking != "" || rec.Decision.Node != "n2" {
		t.Errorf("%+v", rec)
	}
}
