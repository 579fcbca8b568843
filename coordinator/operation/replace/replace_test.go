package replace_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/fleet"
)

// deadWithoutSentinels returns a three-node replication group with a pending removal of the dead
// n3.
func deadWithoutSentinels(t *testing.T) *operationtest.Fleet {
	t.Helper()
	f := operationtest.New(t, fleet.Replication, 3)
	f.Dead["n3"] = true
	f.Report()
	f.Ask("n3", "")
	return f
}

// TestReplaceADeadNode checks that each sentinel is reset once, without a fixed wait, until
// none lists the node.
func TestReplaceADeadNode(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Pass()
	f.Join("n4")
	p := f.Ask("n3", "n4")
	if d := cmp.Diff([]string{"n1", "n2", "n4"}, p.Groups[0].After.Nodes); d != "" || p.Groups[0].After.Sentinel.Quorum != 2 {
		t.Fatalf("the plan is %+v", p)
	}
	f.Until("replaced", 200, f.Done)
	if len(f.Resets) != 2 || f.Resets[0].Node == f.Resets[1].Node {
		t.Fatalf("the sentinels that forgot are %v", f.Resets)
	}
	if gap := f.Resets[1].At.Sub(f.Resets[0].At); gap >= replace.ForgetGap {
		t.Errorf("the second reset came %s after a successful one", gap)
	}
	for node, names := range f.Known {
		if node != "n3" && slices.Contains(names, "n3") {
			t.Errorf("%s still knows n3", node)
		}
	}
	a := assess.Group(f.W, assesstest.Group)
	if a.State != fleet.GroupServing || !assess.Verified(a) {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
	// If the node returns, its goal keeps its instances down.
	for _, inst := range f.W.Goals["n3"].Instances {
		if inst.Assigned != fleet.Held {
			t.Errorf("%s is assigned %s on the node that left", inst.ID, inst.Assigned)
		}
	}
	for _, node := range []string{"n1", "n2", "n4"} {
		for _, inst := range f.W.Goals[node].Instances {
			if inst.Forget != "" || inst.Seed != nil || len(inst.Servers) != 3 || inst.Assigned != fleet.Running {
				t.Errorf("%s on %s: %+v", inst.ID, node, inst)
			}
		}
	}
}

// TestAReturningNodeHoldsTheOthersBack checks that no sentinel is reset while a removed instance is
// up and would be rediscovered.
func TestAReturningNodeHoldsTheOthersBack(t *testing.T) {
	f := forgetting(t)
	r := assesstest.SentinelOn(f.W, "n2").Sentinel
	assesstest.Seen(r.Peers, assesstest.SentinelAddr("n3")).Flags = "sentinel"
	s, _ := f.Next(operation.Options{Known: func(string) time.Duration { return time.Hour }})
	if len(s.Groups) != 0 || len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "former member") {
		t.Errorf("the step is %+v", s)
	}
}

// TestWhatHoldsForgettingBack checks that each condition alone blocks the next reset (hazard S5).
func TestWhatHoldsForgettingBack(t *testing.T) {
	sentinel := func(f *operationtest.Fleet, node string) *fleet.SentinelReport {
		return assesstest.SentinelOn(f.W, node).Sentinel
	}
	cases := map[string]struct {
		edit func(f *operationtest.Fleet)
		want string
	}{
		"a failover":            {func(f *operationtest.Fleet) { sentinel(f, "n2").MasterFlags = "master,failover_in_progress" }, "to see a healthy master"},
		"the master is down":    {func(f *operationtest.Fleet) { sentinel(f, "n1").MasterFlags = "master,s_down" }, "to see a healthy master"},
		"TILT":                  {func(f *operationtest.Fleet) { sentinel(f, "n2").Tilt = true }, "leave TILT"},
		"two masters are named": {func(f *operationtest.Fleet) { sentinel(f, "n2").Master = assesstest.Server("n2") }, "agree on the master"},
		"the master loads":      {func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n1").Redis.Loading = true }, "both master and a group member"},
		"the master is none":    {func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n1").Redis.Role = fleet.RoleReplica }, "both master and a group member"},
		"a sentinel is down":    {func(f *operationtest.Fleet) { assesstest.SentinelOn(f.W, "n2").State = fleet.Held }, "which is down"},
		"an agent is gone": {func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n2", func(r *fleet.ReportRecord) { r.Alive = false })
		}, "which is down"},
		"a peer is not reached": {func(f *operationtest.Fleet) {
			assesstest.Seen(sentinel(f, "n1").Peers, assesstest.SentinelAddr("n2")).Reached = false
		}, "to reach the sentinel on n2"},
		"a peer is not known": {func(f *operationtest.Fleet) {
			s := sentinel(f, "n1")
			s.Peers = slices.DeleteFunc(s.Peers, func(p fleet.SeenInstance) bool { return p.Addr == assesstest.SentinelAddr("n2") })
		}, "to reach the sentinel on n2"},
		"a replica is not reached": {func(f *operationtest.Fleet) {
			assesstest.Seen(sentinel(f, "n1").Replicas, assesstest.Server("n2")).Flags = "slave,disconnected"
		}, "to reach the replica on n2"},
		"the others could promote no replica": {func(f *operationtest.Fleet) {
			for i := range sentinel(f, "n2").Replicas {
				sentinel(f, "n2").Replicas[i].Promotable = false
			}
		}, "on n2 to see a promotable replica"},
		"the master still lists it": {func(f *operationtest.Fleet) {
			m := assesstest.Redis(f.W, "n1").Redis
			m.Replicas = append(m.Replicas, assesstest.Server("n3"))
		}, "to drop removed replica"},
		"nothing":                    {func(*operationtest.Fleet) {}, ""},
		"the others have no replica": {func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n2").Redis.Link = "down"; noReplica(f) }, ""},
		"the newcomer's may be down": {func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n4", func(r *fleet.ReportRecord) { r.Alive = false })
		}, ""},
		"its priority is still zero": {func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n2").Redis.ReplicaPriority = 0; noReplica(f) }, ""},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			f.Dead["n3"] = true
			f.Join("n4")
			f.Pass()
			f.Ask("n3", "n4")
			f.Until("forgetting", 20, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationForgetting })
			tc.edit(f)
			s, _ := f.Next(operation.Options{Known: func(string) time.Duration { return time.Hour }})
			waits := s.Operations[0].Waits
			if given := len(s.Groups) == 1; given != (tc.want == "") || !strings.Contains(waits, tc.want) {
				t.Errorf("a token: %v, waits: %s", given, waits)
			}
		})
	}
}

// noReplica leaves the group with no replica that is in sync or promotable.
func noReplica(f *operationtest.Fleet) {
	assesstest.Edit(f.W, "n4", func(r *fleet.ReportRecord) { r.Alive = false })
	for _, node := range []string{"n1", "n2"} {
		s := assesstest.SentinelOn(f.W, node).Sentinel
		for i := range s.Replicas {
			s.Replicas[i].Promotable = false
		}
	}
}

// TestATokenThatWasLost checks that a sentinel that recorded its token but was not reset gets a new
// token after the gap.
func TestATokenThatWasLost(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Pass()
	f.Ask("n3", "")
	forget := func() *fleet.Forget {
		if m := f.W.Groups[assesstest.Group].Members; m != nil {
			return m.Forget
		}
		return nil
	}
	f.Until("the first token", 50, func() bool { return forget() != nil })
	first := *forget()
	f.Forgot[first.Node] = first.Token // recorded without a reset
	f.Until("another token", 100, func() bool { return forget() != nil && *forget() != first })
	if next := *forget(); next.Node != first.Node || next.Token == first.Token {
		t.Errorf("after %+v comes %+v", first, next)
	}
	f.Until("done", 300, f.Done)
}

func TestRemoveALiveNode(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 5)
	f.Ask("n4", "")
	f.Until("leaving", 5, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationLeaving })
	assesstest.Redis(f.W, "n4").State = fleet.Running
	f.Plan()
	for _, inst := range f.W.Goals["n4"].Instances {
		rep := f.W.Reports["n4"].Report
		rep.Instance(inst.ID).Retired = false
	}
	if s, _ := f.Next(operation.Options{}); len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "to stop on n4") {
		t.Errorf("while it runs the step is %+v", s)
	}
	f.Until("removed", 400, f.Done)
	if len(f.Resets) != 4 {
		t.Errorf("the sentinels that forgot are %v", f.Resets)
	}
	g := f.W.Groups[assesstest.Group].Members
	if g.Quorum != 3 || len(g.Servers) != 4 || g.Forget != nil {
		t.Errorf("the members are %+v", g)
	}
}

// TestWithoutSentinels checks that a dead node's removal needs only its absence from the master's
// replica list.
func TestWithoutSentinels(t *testing.T) {
	f := deadWithoutSentinels(t)
	f.Until("done", 20, f.Done)
	if len(f.W.Groups[assesstest.Group].Members.Servers) != 2 {
		t.Errorf("the members are %+v", f.W.Groups[assesstest.Group].Members)
	}
}

func TestRemovalInAnotherGroupStaysPaused(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Join("n4")
	f.Ask("n3", "n4")
	f.W.Operations["a"] = fleet.Operation{ID: "a", Kind: fleet.OperationReplace, Node: "n9", Groups: []string{"other"}, Phase: fleet.OperationLeaving, Paused: "an operator"}
	f.Until("forgetting", 20, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationForgetting })
	if op := f.W.Operations["a"]; op.Phase != fleet.OperationLeaving {
		t.Errorf("the paused removal is %+v", op)
	}
}

// TestTheNextRequestTakesOver checks that if a new node dies before joining, its own replacement is
// not blocked by the first operation.
func TestTheNextRequestTakesOver(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Join("n4")
	f.Ask("n3", "n4")
	f.Until("forgetting", 20, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationForgetting })
	f.Dead["n4"] = true
	f.Report()
	f.Join("n5")
	f.Ask("n4", "n5")
	f.Until("both", 300, f.Done)
	if out := f.W.Operations["r0"].Outcome; !strings.Contains(out, "continues in operation r1") {
		t.Errorf("the first request ended as %q", out)
	}
	m := f.W.Groups[assesstest.Group].Members
	if d := cmp.Diff([]string{"n1", "n2", "n5"}, m.Servers); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff([]string{"n3", "n4"}, m.Retired); d != "" {
		t.Error(d)
	}
}

// TestADeadNodeWhoseSessionLives checks that a node counts as stopped if all sentinels see it down,
// although its session outlives a power loss by minutes.
func TestADeadNodeWhoseSessionLives(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Pass()
	f.Ask("n3", "")
	held := func() { // the Consul session is still alive
		assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Alive = true })
	}
	for range 3 {
		f.Pass()
		held()
	}
	if s, _ := f.Next(operation.Options{}); len(s.Operations) != 1 || s.Operations[0].Phase != fleet.OperationForgetting {
		t.Fatalf("the step is %+v", s)
	}
	assesstest.Seen(assesstest.SentinelOn(f.W, "n1").Sentinel.Peers, assesstest.SentinelAddr("n3")).Flags = "sentinel"
	if s, _ := f.Next(operation.Options{}); len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "to stop on n3") {
		t.Errorf("one sentinel still reaches it, and the step is %+v", s)
	}
}

// TestAGhost checks that sentinels are reset automatically after rediscovering a removed node, as
// happens if it boots during a Consul outage.
func TestAGhost(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Join("n4")
	f.Pass()
	f.Ask("n3", "n4")
	f.Until("replaced", 200, f.Done)
	if p := replace.Replace(f.W, "n3", ""); len(p.Refused) != 1 {
		t.Errorf("there is nothing to do: %+v", p)
	}
	for _, node := range []string{"n1", "n4"} {
		f.Known[node] = append(f.Known[node], "n3")
	}
	f.Report()
	before := len(f.Resets)
	f.Until("a request of the coordinator's own", 5, func() bool { return !f.Done() })
	f.Until("forgotten", 200, f.Done)
	if n := len(f.Resets) - before; n != 2 {
		t.Errorf("%d sentinels forgot, want 2", n)
	}
}

// TestAGhostThatNoRecordNames checks that an instance missing from the records is forgotten only if
// it is down and the records were rebuilt.
func TestAGhostThatNoRecordNames(t *testing.T) {
	for name, tc := range map[string]struct {
		rebuilt, answers, forgotten bool
	}{
		"down, in a group that was rebuilt": {rebuilt: true, forgotten: true},
		"it answers":                        {rebuilt: true, answers: true},
		"the records are as they ever were": {},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			f.Dead["n3"] = true
			f.Join("n4")
			f.Pass()
			f.Ask("n3", "n4")
			f.Until("replaced", 200, f.Done)
			rec := f.W.Groups[assesstest.Group]
			m := *rec.Members
			m.Retired, m.Rebuilt, m.Request = nil, tc.rebuilt, "recovered"
			rec.Members = &m
			f.W.Groups[assesstest.Group] = rec
			delete(f.W.Goals, "n3")
			delete(f.W.Reports, "n3")
			for _, node := range []string{"n1", "n4"} {
				f.Known[node] = append(f.Known[node], "n3")
			}
			f.Report()
			if tc.answers {
				assesstest.Seen(assesstest.SentinelOn(f.W, "n1").Sentinel.Peers, assesstest.SentinelAddr("n3")).Flags = "sentinel"
			}
			before := len(f.Resets)
			if s, due := f.Next(operation.Options{}); due != tc.forgotten {
				t.Fatalf("the next step is %+v", s)
			}
			if !tc.forgotten {
				return
			}
			f.Until("a request of the coordinator's own", 5, func() bool { return !f.Done() })
			f.Until("forgotten", 200, f.Done)
			if n := len(f.Resets) - before; n != 2 {
				t.Errorf("%d sentinels forgot, want 2", n)
			}
		})
	}
}

// TestAGhostBeforeARequestThatWaits checks that a former member rediscovered after a replacement
// was requested is forgotten first.
func TestAGhostBeforeARequestThatWaits(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Join("n4")
	f.Join("n5")
	f.Pass()
	f.Ask("n3", "n4")
	f.Until("replaced", 200, f.Done)
	f.Ask("n4", "n5")
	for _, node := range []string{"n1", "n4"} {
		f.Known[node] = append(f.Known[node], "n3")
	}
	f.Report()
	f.Until("both are done", 300, f.Done)
	if !f.Runs("n5") || f.Runs("n4") {
		t.Error("n5 has not taken the place of n4")
	}
}

func TestRefusals(t *testing.T) {
	cases := map[string]struct {
		edit       func(f *operationtest.Fleet)
		node, with string
		want       string
	}{
		"the master":       {nil, "n1", "", "n1 is its master; switch over first (redfleet failover "},
		"unknown node":     {nil, "n9", "", "is not in any group"},
		"capitals":         {nil, "N1", "", "did you mean n1?"},
		"a silent machine": {nil, "n3", "n4", "no agent is reporting from n4"},
		"a member":         {nil, "n3", "n2", "is already a member"},
		"no master":        {func(f *operationtest.Fleet) { f.Dead["n1"] = true; f.Report(); assesstest.Kill(f.W, "n1") }, "n3", "", "it has no master"},
		"no majority":      {func(f *operationtest.Fleet) { f.Dead["n3"] = true; f.Report(); assesstest.Kill(f.W, "n3") }, "n2", "", "but a failover needs"},
		"it forms": {func(f *operationtest.Fleet) {
			assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying })
		}, "n3", "", "still forming"},
		"another engine": {func(f *operationtest.Fleet) {
			f.Join("n4")
			assesstest.Edit(f.W, "n4", func(r *fleet.ReportRecord) { r.Report.Engines = nil })
		}, "n3", "n4", "no usable redis"},
		"an engine without TLS": {func(f *operationtest.Fleet) {
			f.Join("n4")
			assesstest.EditGroup(f.W, func(g *fleet.Group) { g.TLS.Stage = fleet.TLSOn })
			assesstest.Edit(f.W, "n4", func(r *fleet.ReportRecord) { r.Report.Engines[0].Version = "6.2.6" })
		}, "n3", "n4", "has TLS, so it needs Redis 7.0 or Valkey"},
		"another group's directory": {func(f *operationtest.Fleet) {
			f.Join("n4")
			assesstest.Edit(f.W, "n4", func(r *fleet.ReportRecord) {
				r.Report.Instances = []fleet.InstanceReport{{ID: assesstest.ServerID(), Group: assesstest.Group, GroupID: "other"}}
			})
		}, "n3", "n4", "a directory of another group"},
		"the only replica in sync": {func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n2").Redis.Link = "down" }, "n3", "", "only in-sync replica"},
		"no write would be taken": {func(f *operationtest.Fleet) {
			f.W.Spec.Spec.Groups[0].Config = fleet.Directives{"min-replicas-to-write": {"2"}}
			for node := range f.W.Goals {
				for i := range f.W.Goals[node].Instances {
					f.W.Goals[node].Instances[i].Config = f.W.Spec.Spec.Groups[0].Config
				}
			}
		}, "n3", "", "would refuse writes"},
		"another group's port": {func(f *operationtest.Fleet) {
			f.Join("n4")
			f.W.Spec.Spec.Groups = append(f.W.Spec.Spec.Groups, fleet.GroupSpec{Name: "other", Topology: fleet.Replication, Nodes: []string{"n4"}, Port: 6379})
		}, "n3", "n4", "using n4 in place of n3 would make the spec invalid"},
		"the same name and nothing to forget": {nil, "n3", "n3", "there is nothing to do"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			if tc.edit != nil {
				tc.edit(f)
			}
			p := replace.Replace(f.W, tc.node, tc.with)
			if !strings.Contains(strings.Join(p.Objections(), "\n"), tc.want) {
				t.Errorf("refused: %q, want %q in it", p.Objections(), tc.want)
			}
		})
	}
}

// TestWhatASmallGroupCosts checks the warnings before and after a group shrinks.
func TestWhatASmallGroupCosts(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	wants := func(replicas string) {
		config := fleet.Directives{"min-replicas-to-write": {replicas}}
		f.W.Spec.Spec.Groups[0].Config = config
		for node := range f.W.Goals {
			for i := range f.W.Goals[node].Instances {
				f.W.Goals[node].Instances[i].Config = config
			}
		}
	}
	wants("1")
	message := strings.Join(replace.Replace(f.W, "n3", "").Warnings, "\n")
	for _, want := range []string{"blocks all writes until it is back", "no node could then be replaced"} {
		if !strings.Contains(message, want) {
			t.Errorf("%q is not in %q", want, message)
		}
	}
	f.Join("n4")
	f.Report()
	wants("2")
	if message := strings.Join(replace.Replace(f.W, "n3", "n4").Warnings, "\n"); strings.Contains(message, "blocks all writes") {
		t.Errorf("as many replicas as before: %s", message)
	}
	f = operationtest.New(t, fleet.Sentinel, 2)
	if message := strings.Join(replace.Replace(f.W, "n2", "").Warnings, "\n"); strings.Contains(message, "min-replicas-to-write") {
		t.Errorf("it is not set: %s", message)
	}
	f.Join("n3")
	f.Report()
	if p := replace.Replace(f.W, "n2", "n3"); !strings.Contains(strings.Join(p.Refused, "\n"), "add more to sentinel.nodes") {
		t.Errorf("refused: %q", p.Refused)
	}
}

// TestMoves checks that removing the master's node plans a switchover, still lists other
// objections, and is refused without sentinels.
func TestMoves(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	if p := replace.Replace(f.W, "n1", ""); len(p.Refused) > 0 || !slices.Equal(p.Moves, []string{assesstest.Group}) || len(p.Objections()) != 1 {
		t.Errorf("%+v", p)
	}
	if p := replace.Replace(f.W, "n1", "n9"); len(p.Refused) != 1 || len(p.Moves) != 1 || len(p.Objections()) != 2 {
		t.Errorf("%+v", p)
	}
	if p := replace.Replace(f.W, "n2", ""); len(p.Objections()) > 0 {
		t.Errorf("%+v", p)
	}
	f = operationtest.New(t, fleet.Replication, 3)
	if p := replace.Replace(f.W, "n1", ""); len(p.Refused) != 1 || len(p.Moves) > 0 || !strings.Contains(p.Refused[0], "has no automatic failover") {
		t.Errorf("%+v", p)
	}
}

// TestWarnings checks the warnings about member counts (hazard S17).
func TestWarnings(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	if p := replace.Replace(f.W, "n3", ""); !strings.Contains(strings.Join(p.Warnings, "\n"), "2 sentinels cannot tolerate") || len(p.Refused) > 0 {
		t.Errorf("%+v", p)
	}
	f = operationtest.New(t, fleet.Sentinel, 5)
	if p := replace.Replace(f.W, "n4", ""); !strings.Contains(strings.Join(p.Warnings, "\n"), "4 sentinels tolerate no more") || len(p.Refused) > 0 {
		t.Errorf("%+v", p)
	}
	f = operationtest.New(t, fleet.Replication, 2)
	if p := replace.Replace(f.W, "n2", ""); !strings.Contains(strings.Join(p.Warnings, "\n"), "n1 will be the only server") || len(p.Refused) > 0 {
		t.Errorf("%+v", p)
	}
}

// TestTheSpecReportsOtherwise checks that the operation is refused if its spec change was reverted.
func TestTheSpecReportsOtherwise(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	before := *f.W.Spec
	f.Ask("n3", "")
	f.W.Spec = &before
	f.Until("ended", 5, f.Done)
	if op := f.W.Operations["r0"]; !op.Refused || !strings.Contains(op.Outcome, "no longer matches") {
		t.Errorf("%+v", op)
	}
	if f.W.Groups[assesstest.Group].Members != nil {
		t.Error("the members were changed")
	}
}

func TestTheSpecInAnotherOrder(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Join("n4")
	f.Report()
	f.Ask("n3", "n4")
	g := &f.W.Spec.Spec.Groups[0]
	g.Nodes = slices.Sorted(slices.Values(g.Nodes))
	slices.Reverse(g.Nodes)
	s, _ := f.Next(operation.Options{})
	if len(s.Groups) != 1 || !slices.Contains(s.Groups[0].Members.Servers, "n4") {
		t.Errorf("%+v", s)
	}
}

// TestUnknownRequests checks that unknown operations, such as a newer version's, are refused with a
// reason instead of staying open.
func TestUnknownRequests(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.W.Operations["a"] = fleet.Operation{Format: 1, ID: "a", Kind: "rotate", Phase: fleet.OperationPending}
	f.W.Operations["b"] = fleet.Operation{Format: 1, ID: "b", Kind: fleet.OperationReplace, Node: "n9", Phase: fleet.OperationPending}
	f.Until("ended", 5, f.Done)
	for _, op := range f.W.Operations {
		if !op.Refused || op.Outcome == "" {
			t.Errorf("%+v", op)
		}
	}
}

// TestARequestThatWaits checks that a group is assessed by its current members, not the spec, while
// a replacement is pending or after it was refused.
func TestARequestThatWaits(t *testing.T) {
	for name, changedBefore := range map[string]bool{"as it was made": false, "changed before": true} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 4)
			if changedBefore {
				f.Ask("n4", "")
				for range 200 {
					f.Pass()
				}
			}
			f.Join("n5")
			f.Ask("n3", "n5")
			f.Master = "n3" // so that the request has to wait
			f.Report()
			a := assess.Group(f.W, assesstest.Group)
			if a.State != fleet.GroupServing || a.Master == nil || a.Master.Node != "n3" {
				t.Errorf("while the request waits: %s, %s", a.State, a.Reason)
			}
			for id, op := range f.W.Operations {
				op.Phase, op.Refused = fleet.OperationDone, true
				f.W.Operations[id] = op
			}
			if a := assess.Group(f.W, assesstest.Group); a.State != fleet.GroupServing {
				t.Errorf("after it was refused: %s, %s", a.State, a.Reason)
			}
		})
	}
}

// TestLastReplicaInSync checks that a removal is refused only if the replica is the last in sync and
// another could catch up.
func TestLastReplicaInSync(t *testing.T) {
	for name, tc := range map[string]struct {
		topology fleet.Topology
		nodes    int
		behind   []string
		refused  bool
	}{
		"another one is too":                {fleet.Sentinel, 3, nil, false},
		"it alone is":                       {fleet.Sentinel, 3, []string{"n2"}, true},
		"one of the others is":              {fleet.Sentinel, 4, []string{"n2"}, false},
		"none of the others is":             {fleet.Sentinel, 4, []string{"n2", "n4"}, true},
		"none is":                           {fleet.Sentinel, 3, []string{"n2", "n3"}, false},
		"there is no other replica to wait": {fleet.Replication, 2, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := operationtest.New(t, tc.topology, tc.nodes)
			for _, node := range tc.behind {
				assesstest.Redis(f.W, node).Redis.Link = "down"
			}
			node := "n3"
			if tc.nodes == 2 {
				node = "n2"
			}
			got := strings.Join(replace.Replace(f.W, node, "").Refused, "\n")
			if strings.Contains(got, "only in-sync replica") != tc.refused {
				t.Errorf("refused for %q", got)
			}
		})
	}
}

// TestANewcomerCounts checks that a new sentinel counts as a voter even before its peers discover
// it, so it cannot be removed until its predecessor is forgotten. It has no vote if it is seen down
// or reaches no peer.
func TestANewcomerCounts(t *testing.T) {
	n4 := assesstest.SentinelAddr("n4")
	peers := func(f *operationtest.Fleet, node string) []fleet.SeenInstance {
		return assesstest.SentinelOn(f.W, node).Sentinel.Peers
	}
	unreported := func(f *operationtest.Fleet, by ...string) {
		for _, node := range by {
			s := assesstest.SentinelOn(f.W, node).Sentinel
			s.Peers = slices.DeleteFunc(s.Peers, func(p fleet.SeenInstance) bool { return p.Addr == n4 })
		}
	}
	flagged := func(f *operationtest.Fleet, flags string) {
		for _, node := range []string{"n1", "n2"} {
			p := assesstest.Seen(peers(f, node), n4)
			p.Reached, p.Flags = false, flags
		}
	}
	cut := func(f *operationtest.Fleet) {
		for i := range peers(f, "n4") {
			p := &peers(f, "n4")[i]
			p.Reached, p.Flags = false, "s_down,sentinel,disconnected"
		}
	}
	for name, tc := range map[string]struct {
		edit    func(f *operationtest.Fleet)
		refused bool
	}{
		"all have discovered it":  {func(*operationtest.Fleet) {}, true},
		"none has":                {func(f *operationtest.Fleet) { unreported(f, "n1", "n2") }, true},
		"one has not":             {func(f *operationtest.Fleet) { unreported(f, "n2") }, true},
		"it has not answered yet": {func(f *operationtest.Fleet) { flagged(f, "sentinel,disconnected") }, true},
		"it is counted as down":   {func(f *operationtest.Fleet) { flagged(f, "s_down,sentinel") }, false},
		"one more waits for that": {func(f *operationtest.Fleet) {
			flagged(f, "s_down,sentinel")
			assesstest.Seen(peers(f, "n2"), n4).Flags = "sentinel"
		}, true},
		"undiscovered, partitioned": {func(f *operationtest.Fleet) { unreported(f, "n1", "n2"); cut(f) }, false},
		"unheard, and not running": {func(f *operationtest.Fleet) {
			unreported(f, "n1", "n2")
			assesstest.SentinelOn(f.W, "n4").State = fleet.Held
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := forgetting(t) // n1, n2 and the newcomer n4; n3 is dead and known
			tc.edit(f)
			got := strings.Join(replace.Replace(f.W, "n4", "").Refused, "\n")
			if strings.Contains(got, "2 of its other sentinels can be reached, but a failover needs 3") != tc.refused || !tc.refused && got != "" {
				t.Errorf("refused with %q", got)
			}
		})
	}
	t.Run("it is the first of all", func(t *testing.T) {
		f := operationtest.New(t, fleet.Sentinel, 3)
		f.Master, f.Dead["n1"] = "n2", true
		f.Join("n4")
		f.Pass()
		f.Ask("n1", "n4")
		f.Until("forgetting", 20, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationForgetting })
		unreported(f, "n2", "n3")
		if got := strings.Join(replace.Replace(f.W, "n4", "").Refused, "\n"); !strings.Contains(got, "until they are forgotten") {
			t.Errorf("refused with %q", got)
		}
	})
	t.Run("one that is dead and was never discovered", func(t *testing.T) {
		f := operationtest.New(t, fleet.Sentinel, 5)
		f.Dead["n5"], f.Dead["n6"] = true, true
		f.Join("n6")
		f.Pass()
		f.Ask("n5", "n6")
		f.Until("forgetting", 20, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationForgetting })
		if got := replace.Replace(f.W, "n4", "").Refused; len(got) > 0 {
			t.Errorf("taking out n4 with three left of five is refused: %q", got)
		}
	})
	t.Run("a member known by an id that it had", func(t *testing.T) {
		f := operationtest.New(t, fleet.Sentinel, 3)
		if got := replace.Replace(f.W, "n2", "").Refused; len(got) > 0 {
			t.Errorf("with no peer to forget, removing n2 is refused: %q", got)
		}
		assesstest.Seen(peers(f, "n1"), assesstest.SentinelAddr("n3")).ID = "another"
		if got := strings.Join(replace.Replace(f.W, "n2", "").Refused, "\n"); !strings.Contains(got, "until they are forgotten") {
			t.Errorf("with one that counts twice removing n2 is refused with %q", got)
		}
	})
}
