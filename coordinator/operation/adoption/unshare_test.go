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

// town simulates group "main", adopted from shared sentinels, with its master on n2.
type town struct {
	fleet.State
	// dead names a failed node.
	dead string
}

func adopted() *town {
	to := &town{State: adopttest.Shared()}
	rec := adopt.Record(nil, "shop", adopt.Find(to.State, adopt.Ask{Fleet: "shop", Group: "main", MasterName: "mymaster"}), "sealed")
	to.Spec, to.Groups, to.Goals, to.Requests = &rec, map[string]fleet.Group{}, map[string]fleet.Goal{}, map[string]fleet.Operation{}
	to.follow()
	return to
}

// follow runs the planner and updates the reports to match the goals.
func (to *town) follow() {
	p := plan.Next(to.State, func() string { return "id" })
	for _, g := range slices.Concat(p.Create, p.Update) {
		to.Groups[g.Name] = g
	}
	for _, g := range p.Goals {
		to.Goals[g.Node], to.Control = g, &fleet.Control{FleetID: "id", Committed: p.Epoch}
	}
	for node, goal := range to.Goals {
		rec := to.Reports[node]
		if rec.Alive = node != to.dead; rec.Alive {
			g := goal.Instances[1]
			own := fleet.InstanceReport{ID: g.ID, Reason: "not yet", Sentinel: to.view(&g, g.Addr)}
			if beside, shares := g.SharedOnNode(); shares {
				if own.Shared = to.view(&g, beside.Addr); own.Shared == nil {
					own.Shared = &fleet.SentinelReport{}
				}
			}
			rec.Report.Instances = []fleet.InstanceReport{own}
		}
		to.Reports[node] = rec
	}
}

// view returns the report of the sentinel at self, or nil if it is not a voter.
func (to *town) view(g *fleet.InstanceGoal, self fleet.Addr) *fleet.SentinelReport {
	v := &fleet.SentinelReport{Master: adopttest.Addr("2", 6379), MasterFlags: "master"}
	if self.Port != 26379 {
		v.Replicas = []fleet.SeenInstance{{Promotable: true}}
	}
	for _, m := range g.Voters() {
		if flags := "sentinel"; m.Addr != self {
			if m.Node == to.dead {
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
func (to *town) step() string {
	s, due := kinds.All().Next(to.State, operation.Options{ID: func() string { return "op" }})
	if !due {
		return ""
	}
	r := s.Requests[0]
	to.Requests[r.ID] = r
	for _, g := range s.Groups {
		to.Groups[g.Name] = g
		return string(r.Phase) + ": " + strings.TrimPrefix(s.Events[0].What, "group main: ") + r.Waits
	}
	return string(r.Phase) + ": " + r.Waits + r.Outcome
}

// run applies steps until none is due or a description contains until.
func (to *town) run(until string) (told []string) {
	for range 20 {
		to.follow()
		text := to.step()
		if text == "" {
			break
		}
		if told = append(told, text); until != "" && strings.Contains(text, until) {
			break
		}
	}
	return told
}

func (to *town) agree() {
	r := to.Requests["op"]
	r.Agreed = "me"
	to.Requests["op"] = r
}

func (to *town) own(node string) *fleet.InstanceReport { return &to.Reports[node].Report.Instances[0] }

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
	to := adopted()
	same(t, to.run(""), "joining: ", fmt.Sprintf(joins, "n3"), fmt.Sprintf(joins, "n1"), fmt.Sprintf(joins, "n2"), "sharing: ", forTheOperator)
	if r, open := adoption.Unsharing(to.State, "main"); !open || !r.IsLongRunning() || kinds.All().Words(r) != "migration of group main to dedicated sentinels" {
		t.Errorf("%+v", r)
	}
	if r, open := adoption.Unsharing(to.State, "other"); open {
		t.Errorf("of another group: %+v", r)
	}
	to.agree()
	same(t, to.run(""), "parting: ", fmt.Sprintf(leaves, "n2"), fmt.Sprintf(leaves, "n1"), fmt.Sprintf(leaves, "n3"), "done: now monitored only by dedicated sentinels")
	if g := to.Goals["n1"].Instances[1]; g.Shared != nil || len(g.Voters()) != 3 || to.Requests["op"].Refused || len(to.Groups["main"].Adopted.Instances) != 3 {
		t.Errorf("in the end: %+v\n%+v", g, to.Requests["op"])
	}
}

func TestUnshareWaits(t *testing.T) {
	const joined, left = "adding a dedicated sentinel on n3", "detaching the shared sentinel on n2"
	for name, tc := range map[string]struct {
		after string
		edit  func(to *town) // if nil, the agents have not applied their goals
		want  string
	}{
		"the new one does not run": {joined, nil, "waiting for the dedicated sentinel on n3: not yet"},
		"nor says why":             {joined, func(to *town) { to.own("n3").Sentinel, to.own("n3").Reason = nil, "" }, "waiting for the dedicated sentinel on n3"},
		"one has not heard of it":  {joined, func(to *town) { s := to.own("n2").Shared; s.Peers = s.Peers[1:] }, "waiting for the shared sentinel on n2 to reach the dedicated sentinel on n3 at 192.0.2.3:26380"},
		"it has no answer yet":     {joined, func(to *town) { to.own("n3").Sentinel.Peers[0].Reached = false }, "waiting for the dedicated sentinel on n3 to reach the shared sentinel on n1 at 192.0.2.1:26379"},
		"it has none any more":     {joined, func(to *town) { to.own("n3").Sentinel.Peers[0].Flags = "disconnected" }, "waiting for the dedicated sentinel on n3 to reach the shared sentinel on n1 at 192.0.2.1:26379"},
		"it knows no replica":      {joined, func(to *town) { to.own("n3").Sentinel.Replicas = nil }, "waiting for the dedicated sentinel on n3 to see a promotable replica"},
		"TILT":                     {joined, func(to *town) { s := to.own("n1").Shared; s.Tilt, s.MasterFlags = true, "s_down,master" }, "waiting for the shared sentinel on n1 to leave TILT mode"},
		"a failover": {joined, func(to *town) {
			s := to.own("n1").Shared
			s.MasterFlags, s.Master.Host = "master,failover_in_progress", "x"
		}, "waiting for the shared sentinel on n1 to see a healthy master"},
		"two masters":               {joined, func(to *town) { to.own("n1").Shared.Master.Host = "x" }, "waiting for the shared sentinel on n1 to report the same master as the dedicated sentinel on n3"},
		"a shared one is not heard": {joined, func(to *town) { to.own("n1").Shared = nil }, "waiting for the shared sentinel on n1"},
		"an agent alone is gone":    {joined, func(to *town) { to.Reports["n3"] = fleet.ReportRecord{Report: to.Reports["n3"].Report} }, "waiting for the dedicated sentinel on n3"},
		"no agent has its goal":     {"joining: ", func(to *town) { to.each(func(r *fleet.ReportRecord) { r.Report.Instances = nil }) }, "waiting for a majority of the sentinel nodes to report"},
		"there are no goals":        {left, func(to *town) { clear(to.Goals) }, "waiting for the group's goals"},
		"an own one names another":  {left, func(to *town) { s := to.own("n2").Sentinel; s.Master.Host, s.Replicas = "x", nil }, "waiting for the dedicated sentinel on n2 to report the same master as the dedicated sentinel on n1"},
		"it watches still":          {left, nil, "waiting for the shared sentinel on n2 to stop monitoring the group"},
		"it is counted still": {left, func(to *town) {
			s := to.own("n3").Shared
			s.Peers = append(s.Peers, fleet.SeenInstance{Addr: adopttest.Addr("2", 26379), ID: "x"})
		}, "waiting for the shared sentinel on n3 to forget the sentinel at 192.0.2.2:26379"},
		"two machines are gone": {left, func(to *town) {
			to.each(func(r *fleet.ReportRecord) { r.Alive = r.Report.Node == "n2" })
			to.own("n2").Sentinel.Peers = nil
		}, "waiting for a majority of the sentinel nodes to report"},
	} {
		to := adopted()
		if tc.after == left {
			to.run("")
			to.agree()
		}
		if to.run(tc.after); tc.edit != nil {
			to.follow()
			tc.edit(to)
		}
		if _, got, _ := strings.Cut(to.step(), ": "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func (to *town) each(edit func(*fleet.ReportRecord)) {
	for node, r := range to.Reports {
		edit(&r)
		to.Reports[node] = r
	}
}

// TestUnshareWithADeadMachine checks that a dead node blocks nothing, joins last and leaves first,
// and that its goal retains the removal of its shared sentinel.
func TestUnshareWithADeadMachine(t *testing.T) {
	to := adopted()
	to.dead = "n3"
	same(t, to.run(""), "joining: ", fmt.Sprintf(joins, "n1"), fmt.Sprintf(joins, "n2"), fmt.Sprintf(joins, "n3"), "sharing: ", forTheOperator)
	to.agree()
	same(t, to.run(""), "parting: ", fmt.Sprintf(leaves, "n3"), fmt.Sprintf(leaves, "n2"), fmt.Sprintf(leaves, "n1"),
		"done: only dedicated sentinels now monitor main; the shared sentinel on n3 is not responding and will be detached when it returns")
	if shared := to.Goals["n3"].Instances[1].Shared; shared == nil || len(shared.Left) != 3 || to.Requests["op"].Refused {
		t.Errorf("%+v", shared)
	}
}

// TestUnshareWithOneServer checks that a single-server group needs no promotable replica.
func TestUnshareWithOneServer(t *testing.T) {
	for servers, want := range map[int]string{1: "adding", 2: "promotable replica"} {
		to := adopted()
		to.run("adding a dedicated sentinel on n3")
		to.follow()
		for _, goal := range to.Goals {
			goal.Instances[0].Servers = goal.Instances[0].Servers[:servers]
		}
		to.own("n3").Sentinel.Replicas = nil
		if got := to.step(); !strings.Contains(got, want) {
			t.Errorf("%d servers: %s", servers, got)
		}
	}
}

// TestUnshareBeginsAgain checks that a lost operation resumes from the group record, and ends if
// the group is removed.
func TestUnshareBeginsAgain(t *testing.T) {
	to := adopted()
	to.run("")
	to.Requests = map[string]fleet.Operation{"a": {ID: "a", Kind: fleet.OperationRollout, Groups: []string{"main"}, Phase: fleet.OperationCanary, Halted: true}}
	same(t, to.run(""), "joining: ", "sharing: ", forTheOperator)
	to.agree()
	to.run("detaching")
	clear(to.Requests)
	same(t, to.run("detaching"), "parting: ", fmt.Sprintf(leaves, "n1"))
	clear(to.Groups)
	if got := to.step(); !strings.HasPrefix(got, "done: the group no longer exists") || !to.Requests["op"].Refused {
		t.Errorf("without the group: %s", got)
	}
}

// TestUnshareOfTwoGroups checks that a group awaiting confirmation does not block the next.
func TestUnshareOfTwoGroups(t *testing.T) {
	to := adopted()
	to.run("")
	to.Groups["second"] = to.Groups["main"]
	to.Groups["a-made-one"] = fleet.Group{}
	s, due := kinds.All().Next(to.State, operation.Options{ID: func() string { return "op2" }})
	if !due || s.Requests[0].Groups[0] != "second" {
		t.Errorf("%+v", s)
	}
}

// TestStoppedSharedSentinelsLeaveFirst covers stopped sentinels on any node. They raise the
// required majority but cannot vote.
func TestStoppedSharedSentinelsLeaveFirst(t *testing.T) {
	to := adopted()
	to.run("")
	to.agree()
	to.run("parting: ")
	to.own("n2").Shared, to.own("n3").Shared = nil, nil
	for _, view := range []*fleet.SentinelReport{to.own("n1").Shared, to.own("n1").Sentinel, to.own("n2").Sentinel, to.own("n3").Sentinel} {
		for i, p := range view.Peers {
			if p.Addr == adopttest.Addr("2", 26379) || p.Addr == adopttest.Addr("3", 26379) {
				view.Peers[i].Flags = "s_down,sentinel"
			}
		}
	}
	same(t, []string{to.step()}, fmt.Sprintf(leaves, "n2"))
}
