package adoption_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// fixture simulates group "main", adopted from shared sentinels, with its master on n2.
type fixture struct {
	fleet.State
	// dead names a failed node.
	dead string
}

func adopted() *fixture {
	f := &fixture{State: adopttest.Shared()}
	rec := adopt.Record(nil, "shop", adopt.Find(f.State, adopt.Ask{Fleet: "shop", Group: "main", MasterName: "mymaster"}), "sealed")
	f.Spec, f.Groups, f.Goals, f.Operations = &rec, map[string]fleet.Group{}, map[string]fleet.Goal{}, map[string]fleet.Operation{}
	f.follow()
	return f
}

// follow runs the planner and updates the reports to match the goals.
func (f *fixture) follow() {
	p := plan.Next(f.State, func() string { return "id" })
	for _, g := range slices.Concat(p.Create, p.Update) {
		f.Groups[g.Name] = g
	}
	for _, g := range p.Goals {
		f.Goals[g.Node], f.Control = g, &fleet.Control{FleetID: "id", Committed: p.Epoch}
	}
	for node, goal := range f.Goals {
		rec := f.Reports[node]
		if rec.Alive = node != f.dead; rec.Alive {
			g := goal.Instances[1]
			own := fleet.InstanceReport{ID: g.ID, Reason: "not yet", Sentinel: f.view(&g, g.Addr)}
			if peer, shares := g.SharedOnNode(); shares {
				if own.Shared = f.view(&g, peer.Addr); own.Shared == nil {
					own.Shared = &fleet.SentinelReport{}
				}
			}
			rec.Report.Instances = []fleet.InstanceReport{own}
		}
		f.Reports[node] = rec
	}
}

// view returns the report of the sentinel at self, or nil if it is not a voter.
func (f *fixture) view(g *fleet.InstanceGoal, self fleet.Addr) *fleet.SentinelReport {
	v := &fleet.SentinelReport{Master: adopttest.Addr("2", 6379), MasterFlags: "master"}
	if self.Port != 26379 {
		v.Replicas = []fleet.SeenInstance{{Promotable: true}}
	}
	for _, m := range g.Voters() {
		if flags := "sentinel"; m.Addr != self {
			if m.Node == f.dead {
				flags = "s_down,sentinel"
			}
			v.Peers = append(v.Peers, fleet.SeenInstance{Addr: m.Addr, ID: m.ID, Flags: flags, Reached: true})
		}
	}
	if len(v.Peers) == len(g.Voters()) {
		return nil
	}
	return v
}

// step applies and describes the next step. It returns "" if none is due.
func (f *fixture) step() string {
	s, due := kinds.All().Next(f.State, operation.Options{ID: func() string { return "op" }})
	if !due {
		return ""
	}
	op := s.Operations[0]
	f.Operations[op.ID] = op
	for _, g := range s.Groups {
		f.Groups[g.Name] = g
		return string(op.Phase) + ": " + strings.TrimPrefix(s.Events[0].What, "group main: ") + op.Waits
	}
	return string(op.Phase) + ": " + op.Waits + op.Outcome
}

// run applies steps until none is due or a description contains until.
func (f *fixture) run(until string) (messages []string) {
	for range 20 {
		f.follow()
		text := f.step()
		if text == "" {
			break
		}
		if messages = append(messages, text); until != "" && strings.Contains(text, until) {
			break
		}
	}
	return messages
}

func (f *fixture) agree() {
	op := f.Operations["op"]
	op.Agreed = "me"
	f.Operations["op"] = op
}

func (f *fixture) own(node string) *fleet.InstanceReport { return &f.Reports[node].Report.Instances[0] }

func same(t *testing.T, got []string, want ...string) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

const (
	forTheOperator = "sharing: point clients at the sentinels on port 26380, then run redfleet adopt main --leave-shared"
	joins, leaves  = "joining: adding a dedicated sentinel on %s alongside the shared ones", "parting: detaching the shared sentinel on %s"
)

// TestUnshare checks that voters change one at a time, that the master's node joins last and leaves
// first, and that none leaves before the operator confirms.
func TestUnshare(t *testing.T) {
	f := adopted()
	same(t, f.run(""), "joining: ", fmt.Sprintf(joins, "n3"), fmt.Sprintf(joins, "n1"), fmt.Sprintf(joins, "n2"), "sharing: ", forTheOperator)
	if op, open := adoption.Unsharing(f.State, "main"); !open || !op.IsLongRunning() || kinds.All().Describe(op) != "migration of group main to dedicated sentinels" {
		t.Errorf("%+v", op)
	}
	if op, open := adoption.Unsharing(f.State, "other"); open {
		t.Errorf("of another group: %+v", op)
	}
	f.agree()
	same(t, f.run(""), "parting: ", fmt.Sprintf(leaves, "n2"), fmt.Sprintf(leaves, "n1"), fmt.Sprintf(leaves, "n3"), "done: now monitored only by dedicated sentinels")
	if g := f.Goals["n1"].Instances[1]; g.Shared != nil || len(g.Voters()) != 3 || f.Operations["op"].Refused || len(f.Groups["main"].Adopted.Instances) != 3 {
		t.Errorf("in the end: %+v\n%+v", g, f.Operations["op"])
	}
}

func TestUnshareWaits(t *testing.T) {
	const joined, left = "adding a dedicated sentinel on n3", "detaching the shared sentinel on n2"
	for name, tc := range map[string]struct {
		after string
		edit  func(f *fixture) // if nil, the agents have not applied their goals
		want  string
	}{
		"the new one does not run":  {joined, nil, "waiting for the dedicated sentinel on n3: not yet"},
		"nor gives a reason":        {joined, func(f *fixture) { f.own("n3").Sentinel, f.own("n3").Reason = nil, "" }, "waiting for the dedicated sentinel on n3"},
		"one has not discovered it": {joined, func(f *fixture) { s := f.own("n2").Shared; s.Peers = s.Peers[1:] }, "waiting for the shared sentinel on n2 to reach the dedicated sentinel on n3 at 192.0.2.3:26380"},
		"it has no answer yet":      {joined, func(f *fixture) { f.own("n3").Sentinel.Peers[0].Reached = false }, "waiting for the dedicated sentinel on n3 to reach the shared sentinel on n1 at 192.0.2.1:26379"},
		"it has none any more":      {joined, func(f *fixture) { f.own("n3").Sentinel.Peers[0].Flags = "disconnected" }, "waiting for the dedicated sentinel on n3 to reach the shared sentinel on n1 at 192.0.2.1:26379"},
		"it knows no replica":       {joined, func(f *fixture) { f.own("n3").Sentinel.Replicas = nil }, "waiting for the dedicated sentinel on n3 to see a promotable replica"},
		"TILT":                      {joined, func(f *fixture) { s := f.own("n1").Shared; s.Tilt, s.MasterFlags = true, "s_down,master" }, "waiting for the shared sentinel on n1 to leave TILT mode"},
		"a failover": {joined, func(f *fixture) {
			s := f.own("n1").Shared
			s.MasterFlags, s.Master.Host = "master,failover_in_progress", "x"
		}, "waiting for the shared sentinel on n1 to see a healthy master"},
		"two masters":                  {joined, func(f *fixture) { f.own("n1").Shared.Master.Host = "x" }, "waiting for the shared sentinel on n1 to report the same master as the dedicated sentinel on n3"},
		"a shared one does not report": {joined, func(f *fixture) { f.own("n1").Shared = nil }, "waiting for the shared sentinel on n1"},
		"an agent alone is gone":       {joined, func(f *fixture) { f.Reports["n3"] = fleet.ReportRecord{Report: f.Reports["n3"].Report} }, "waiting for the dedicated sentinel on n3"},
		"no agent has its goal":        {"joining: ", func(f *fixture) { f.each(func(r *fleet.ReportRecord) { r.Report.Instances = nil }) }, "waiting for a majority of the sentinel nodes to report"},
		"there are no goals":           {left, func(f *fixture) { clear(f.Goals) }, "waiting for the group's goals"},
		"an own one names another":     {left, func(f *fixture) { s := f.own("n2").Sentinel; s.Master.Host, s.Replicas = "x", nil }, "waiting for the dedicated sentinel on n2 to report the same master as the dedicated sentinel on n1"},
		"it watches still":             {left, nil, "waiting for the shared sentinel on n2 to stop monitoring the group"},
		"it is counted still": {left, func(f *fixture) {
			s := f.own("n3").Shared
			s.Peers = append(s.Peers, fleet.SeenInstance{Addr: adopttest.Addr("2", 26379), ID: "x"})
		}, "waiting for the shared sentinel on n3 to forget the sentinel at 192.0.2.2:26379"},
		"two machines are gone": {left, func(f *fixture) {
			f.each(func(r *fleet.ReportRecord) { r.Alive = r.Report.Node == "n2" })
			f.own("n2").Sentinel.Peers = nil
		}, "waiting for a majority of the sentinel nodes to report"},
	} {
		f := adopted()
		if tc.after == left {
			f.run("")
			f.agree()
		}
		if f.run(tc.after); tc.edit != nil {
			f.follow()
			tc.edit(f)
		}
		if _, got, _ := strings.Cut(f.step(), ": "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func (f *fixture) each(edit func(*fleet.ReportRecord)) {
	for node, r := range f.Reports {
		edit(&r)
		f.Reports[node] = r
	}
}

// TestUnshareWithADeadMachine checks that a dead node blocks nothing, joins last and leaves first,
// and that its goal retains the removal of its shared sentinel.
func TestUnshareWithADeadMachine(t *testing.T) {
	f := adopted()
	f.dead = "n3"
	same(t, f.run(""), "joining: ", fmt.Sprintf(joins, "n1"), fmt.Sprintf(joins, "n2"), fmt.Sprintf(joins, "n3"), "sharing: ", forTheOperator)
	f.agree()
	same(t, f.run(""), "parting: ", fmt.Sprintf(leaves, "n3"), fmt.Sprintf(leaves, "n2"), fmt.Sprintf(leaves, "n1"),
		"done: only dedicated sentinels now monitor main; the shared sentinel on n3 is not responding and will be detached when it returns")
	if shared := f.Goals["n3"].Instances[1].Shared; shared == nil || len(shared.Left) != 3 || f.Operations["op"].Refused {
		t.Errorf("%+v", shared)
	}
}

// TestUnshareWithOneServer checks that a single-server group needs no promotable replica.
func TestUnshareWithOneServer(t *testing.T) {
	for servers, want := range map[int]string{1: "adding", 2: "promotable replica"} {
		f := adopted()
		f.run("adding a dedicated sentinel on n3")
		f.follow()
		for _, goal := range f.Goals {
			goal.Instances[0].Servers = goal.Instances[0].Servers[:servers]
		}
		f.own("n3").Sentinel.Replicas = nil
		if got := f.step(); !strings.Contains(got, want) {
			t.Errorf("%d servers: %s", servers, got)
		}
	}
}

// TestUnshareBeginsAgain checks that a lost operation resumes from the group record, and ends if
// the group is removed.
func TestUnshareBeginsAgain(t *testing.T) {
	f := adopted()
	f.run("")
	f.Operations = map[string]fleet.Operation{"a": {ID: "a", Kind: fleet.OperationRollout, Groups: []string{"main"}, Phase: fleet.OperationCanary, Halted: true}}
	same(t, f.run(""), "joining: ", "sharing: ", forTheOperator)
	f.agree()
	f.run("detaching")
	clear(f.Operations)
	same(t, f.run("detaching"), "parting: ", fmt.Sprintf(leaves, "n1"))
	clear(f.Groups)
	if got := f.step(); !strings.HasPrefix(got, "done: the group no longer exists") || !f.Operations["op"].Refused {
		t.Errorf("without the group: %s", got)
	}
}

// TestUnshareOfTwoGroups checks that a group awaiting confirmation does not block the next.
func TestUnshareOfTwoGroups(t *testing.T) {
	f := adopted()
	f.run("")
	f.Groups["second"] = f.Groups["main"]
	f.Groups["a-made-one"] = fleet.Group{}
	s, due := kinds.All().Next(f.State, operation.Options{ID: func() string { return "op2" }})
	if !due || s.Operations[0].Groups[0] != "second" {
		t.Errorf("%+v", s)
	}
}

// TestStoppedSharedSentinelsLeaveFirst covers stopped sentinels on any node. They raise the
// required majority but cannot vote.
func TestStoppedSharedSentinelsLeaveFirst(t *testing.T) {
	f := adopted()
	f.run("")
	f.agree()
	f.run("parting: ")
	f.own("n2").Shared, f.own("n3").Shared = nil, nil
	for _, view := range []*fleet.SentinelReport{f.own("n1").Shared, f.own("n1").Sentinel, f.own("n2").Sentinel, f.own("n3").Sentinel} {
		for i, p := range view.Peers {
			if p.Addr == adopttest.Addr("2", 26379) || p.Addr == adopttest.Addr("3", 26379) {
				view.Peers[i].Flags = "s_down,sentinel"
			}
		}
	}
	same(t, []string{f.step()}, fmt.Sprintf(leaves, "n2"))
}
