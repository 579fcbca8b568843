package replace_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/fleet"
)

// knownFor returns options in which every reset token is d old.
func knownFor(d time.Duration) operation.Options {
	return operation.Options{Known: func(string) time.Duration { return d }}
}

// forgetting returns a three-node group in the forgetting phase of replacing the dead n3.
func forgetting(t *testing.T) *operationtest.Fleet {
	t.Helper()
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	f.Join("n4")
	f.Pass()
	f.Ask("n3", "n4")
	f.Until("forgetting", 20, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationForgetting })
	return f
}

// TestATokenIsCarriedOutBeforeTheNext checks that an unused reset token blocks the next
// indefinitely, and that the wait is recorded once.
func TestATokenIsCarriedOutBeforeTheNext(t *testing.T) {
	f := forgetting(t)
	n2 := assesstest.SentinelOn(f.W, "n2").Sentinel
	n2.Tilt = true
	s, ok := f.Next(knownFor(time.Hour))
	if !ok || len(s.Groups) > 0 || len(s.Operations) != 1 {
		t.Errorf("a new wait is not noted: %v %+v", ok, s)
	}
	n2.Tilt = false
	if s, ok = f.Next(knownFor(time.Hour)); !ok || len(s.Groups) != 1 {
		t.Fatalf("the first step is %+v", s)
	}
	f.Take(s)
	if s, ok = f.Next(knownFor(time.Hour)); ok || len(s.Groups) > 0 {
		t.Errorf("before it was carried out comes %+v", s)
	}
}

// TestWaitAfterAReset checks that the next reset needs the reset sentinel to have rediscovered every member, and also
// ForgetGap if the reports cannot show its success (hazard S5).
func TestWaitAfterAReset(t *testing.T) {
	const never = time.Hour
	for name, tc := range map[string]struct {
		edit func(state fleet.State, reset *fleet.SentinelReport)
		wait time.Duration
	}{
		"it has rediscovered everything": {func(fleet.State, *fleet.SentinelReport) {}, 0},
		"it knows no replica yet":        {func(_ fleet.State, s *fleet.SentinelReport) { s.Replicas = nil }, never},
		"it knows no peer yet":           {func(_ fleet.State, s *fleet.SentinelReport) { s.Peers = nil }, never},
		"it cannot promote yet": {func(_ fleet.State, s *fleet.SentinelReport) {
			for i := range s.Replicas {
				s.Replicas[i].Promotable = false
			}
		}, never},
		"it lists the former member again": {func(_ fleet.State, s *fleet.SentinelReport) {
			s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: assesstest.Server("n3"), Flags: "s_down,slave"})
		}, replace.ForgetGap},
		"a replica is not reporting": {func(state fleet.State, _ *fleet.SentinelReport) {
			assesstest.Redis(state, "n2").Redis = nil
		}, replace.ForgetGap},
	} {
		t.Run(name, func(t *testing.T) {
			f := forgetting(t)
			f.Until("the first sentinel has forgotten", 20, func() bool { return len(f.Resets) == 1 })
			tc.edit(f.W, assesstest.SentinelOn(f.W, f.Resets[0].Node).Sentinel)
			for _, age := range []time.Duration{0, replace.ForgetGap - time.Millisecond, replace.ForgetGap} {
				if s, _ := f.Next(knownFor(age)); len(s.Groups) > 0 != (age >= tc.wait) {
					t.Errorf("%s after the reset, the step is %+v", age, s)
				}
			}
		})
	}
}

// TestStoppedMemberNeedNotBeMarkedDown checks that a closed connection suffices, unless it was never open.
func TestStoppedMemberNeedNotBeMarkedDown(t *testing.T) {
	for _, reached := range []bool{true, false} {
		f := forgetting(t)
		former := assesstest.Seen(assesstest.SentinelOn(f.W, "n1").Sentinel.Peers, assesstest.SentinelAddr("n3"))
		former.Flags, former.Reached = "sentinel,disconnected", reached
		if s, _ := f.Next(knownFor(0)); len(s.Groups) > 0 != reached {
			t.Errorf("reached is %v, and the step is %+v", reached, s)
		}
	}
}

// TestWhichWaitIsReported checks that the more actionable of two reasons is reported.
func TestWhichWaitIsReported(t *testing.T) {
	cases := map[string]struct {
		edit func(n1, n2 *fleet.SentinelReport)
		want string
	}{
		"TILT before the flags, which it makes stale": {func(_, n2 *fleet.SentinelReport) {
			n2.Tilt, n2.MasterFlags = true, "master,s_down"
		}, "leave TILT"},
		"a failover before two names, which it explains": {func(_, n2 *fleet.SentinelReport) {
			n2.MasterFlags, n2.Master = "master,failover_in_progress", assesstest.Server("n2")
		}, "to see a healthy master"},
		"a link that is gone": {func(n1, _ *fleet.SentinelReport) { n1.MasterFlags = "master,disconnected" }, "to see a healthy master"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := forgetting(t)
			tc.edit(assesstest.SentinelOn(f.W, "n1").Sentinel, assesstest.SentinelOn(f.W, "n2").Sentinel)
			s, _ := f.Next(knownFor(time.Hour))
			if len(s.Groups) > 0 || !strings.Contains(s.Operations[0].Waits, tc.want) {
				t.Errorf("the step is %+v", s)
			}
		})
	}
}

// TestTheOneThatForgetsNeedsNobody checks that a sentinel can be reset even if it knows no
// promotable replica itself.
func TestTheOneThatForgetsNeedsNobody(t *testing.T) {
	f := forgetting(t)
	r := assesstest.SentinelOn(f.W, "n1").Sentinel
	for i := range r.Replicas {
		r.Replicas[i].Promotable = false
	}
	s, _ := f.Next(knownFor(time.Hour))
	if len(s.Groups) != 1 || s.Groups[0].Members.Forget.Node != "n1" {
		t.Errorf("the step is %+v", s)
	}
}

// TestOneNameTwoMachines checks that replacing a node under the same name keeps the members and
// only makes the sentinels forget the old address. A non-member is refused.
func TestOneNameTwoMachines(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Known["n1"] = append(f.Known["n1"], "old") // not a member's address
	f.Report()
	if p := replace.Replace(f.W, "n9", ""); len(p.Groups) > 0 || !strings.Contains(strings.Join(p.Refused, ";"), "is not in any group") {
		t.Errorf("a stranger's plan is %+v", p)
	}
	p := f.Ask("n3", "n3")
	if len(p.Groups) != 1 || len(p.Groups[0].Ghosts) == 0 || len(p.Warnings) > 0 {
		t.Fatalf("the plan is %+v", p)
	}
	s, ok := f.Next(knownFor(time.Hour))
	if !ok || len(s.Groups) > 0 || len(s.Operations) != 1 || s.Operations[0].Phase != fleet.OperationLeaving {
		t.Errorf("the step is %+v", s)
	}
}

// TestAGhostIsTheOperatorsToRemoveToo checks that a rediscovered former member can be removed
// manually, but not replaced.
func TestAGhostIsTheOperatorsToRemoveToo(t *testing.T) {
	f := forgetting(t)
	f.Until("replaced", 200, f.Done)
	f.Known["n1"] = append(f.Known["n1"], "n3")
	f.Report()
	if p := replace.Replace(f.W, "n3", ""); len(p.Groups) != 1 || len(p.Refused) > 0 {
		t.Errorf("the plan is %+v", p)
	}
	f.Join("n5")
	if p := replace.Replace(f.W, "n3", "n5"); len(p.Refused) != 1 || !strings.Contains(p.Refused[0], "n3 was already removed") {
		t.Errorf("the plan to replace it is %+v", p)
	}
}

func TestLeavingWaitsForTheGoals(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Ask("n3", "")
	s, _ := f.Next(knownFor(time.Hour))
	f.Take(s)
	s, _ = f.Next(knownFor(time.Hour))
	if len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "for the goals of group "+assesstest.Group+" to be written") {
		t.Errorf("the step is %+v", s)
	}
}

// TestALivingNodeIsWaitedFor checks that a current report of a running instance overrides the
// sentinels, which may merely be unable to reach it.
func TestALivingNodeIsWaitedFor(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Ask("n3", "")
	f.Until("leaving", 5, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationLeaving })
	f.Plan()
	f.Report()
	assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) {
		for i := range r.Report.Instances {
			r.Report.Instances[i].Retired, r.Report.Instances[i].State = false, fleet.Running
		}
	})
	s, _ := f.Next(knownFor(time.Hour))
	if len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "to stop on n3") {
		t.Errorf("the step is %+v", s)
	}
}

// TestTheMastersListReports checks that without sentinels, an offline node counts as stopped only
// once the master stops listing it.
func TestTheMastersListReports(t *testing.T) {
	f := deadWithoutSentinels(t)
	f.Until("leaving", 5, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationLeaving })
	f.Plan()
	f.Report()
	m := assesstest.Redis(f.W, "n1").Redis
	m.Replicas = append(m.Replicas, assesstest.Server("n3"))
	s, _ := f.Next(knownFor(time.Hour))
	if len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "it is still replicating from n1") {
		t.Errorf("the step is %+v", s)
	}
}

// TestSettling checks that a rediscovered member causes new resets, and that settling waits for an
// unhealthy group unless it has left the spec.
func TestSettling(t *testing.T) {
	settling := func(t *testing.T) *operationtest.Fleet {
		f := forgetting(t)
		f.Until("settling", 200, func() bool { return f.W.Operations["r0"].Phase == fleet.OperationSettling })
		return f
	}
	t.Run("a ghost", func(t *testing.T) {
		f := settling(t)
		f.Known["n2"] = append(f.Known["n2"], "n3")
		f.Report()
		s, _ := f.Next(knownFor(time.Hour))
		if len(s.Operations) != 1 || s.Operations[0].Phase != fleet.OperationForgetting {
			t.Errorf("the step is %+v", s)
		}
	})
	t.Run("full", func(t *testing.T) {
		f := settling(t)
		assesstest.Redis(f.W, "n1").Redis.Full = &fleet.FullMemory{}
		if s, _ := f.Next(knownFor(time.Hour)); len(s.Operations) != 1 || s.Operations[0].Phase != fleet.OperationDone {
			t.Errorf("the step is %+v", s)
		}
	})
	t.Run("not serving", func(t *testing.T) {
		f := settling(t)
		assesstest.Redis(f.W, "n2").Redis.Link = "down"
		s, _ := f.Next(knownFor(time.Hour))
		if len(s.Operations) != 1 || !strings.Contains(s.Operations[0].Waits, "to become healthy") {
			t.Errorf("the step is %+v", s)
		}
		f.W.Spec.Spec.Groups = nil
		if s, _ = f.Next(knownFor(time.Hour)); len(s.Operations) != 1 || s.Operations[0].Phase != fleet.OperationDone {
			t.Errorf("without the group in the spec the step is %+v", s)
		}
	})
}

// TestQuorumAndPreference checks that a majority quorum stays a majority, any other is capped at
// the sentinel count, and Prefer passes to the replacement.
func TestQuorumAndPreference(t *testing.T) {
	for _, tc := range []struct{ nodes, quorum, want int }{{5, 2, 2}, {4, 3, 2}, {5, 3, 3}, {3, 3, 2}} {
		f := operationtest.New(t, fleet.Sentinel, tc.nodes)
		f.W.Spec.Spec.Groups[0].Sentinel.Quorum = tc.quorum
		for node := range f.W.Goals {
			for i := range f.W.Goals[node].Instances {
				if m := f.W.Goals[node].Instances[i].Monitor; m != nil {
					m.Quorum = tc.quorum
				}
			}
		}
		if got := replace.Replace(f.W, "n3", "").Groups[0].After.Sentinel.Quorum; got != tc.want {
			t.Errorf("quorum %d of %d sentinels became %d, want %d", tc.quorum, tc.nodes, got, tc.want)
		}
	}
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.Join("n4")
	for prefer, want := range map[string]string{"n3": "n4", "n2": "n2"} {
		f.W.Spec.Spec.Groups[0].Prefer = prefer
		if got := replace.Replace(f.W, "n3", "n4").Groups[0].After.Prefer; got != want {
			t.Errorf("instead of %s %s is preferred, want %s", prefer, got, want)
		}
	}
}

// TestWhatIsReportedOfNodes checks the refusals and warnings, and their precedence, for live, offline
// and same-name nodes.
func TestWhatIsReportedOfNodes(t *testing.T) {
	output := func(p replace.Plan) string { return strings.Join(slices.Concat(p.Refused, p.Warnings), "\n") }
	f := operationtest.New(t, fleet.Replication, 1)
	assesstest.Redis(f.W, "n1").State = fleet.Held
	if got := output(replace.Replace(f.W, "n1", "")); !strings.Contains(got, "no server would be left") {
		t.Errorf("of the last server: %s", got)
	}
	f = operationtest.New(t, fleet.Sentinel, 4)
	if got := output(replace.Replace(f.W, "n4", "")); strings.Contains(got, "cannot tolerate") || !strings.Contains(got, "n4 is online") {
		t.Errorf("of three that are left, and one that is alive: %s", got)
	}
	if got := output(replace.Replace(f.W, "n9", "n8")); !strings.Contains(got, "no agent is reporting from n8") || strings.Contains(got, "is not in any group") {
		t.Errorf("of two strangers: %s", got)
	}
	if got := output(replace.Replace(f.W, "n9", "n9")); !strings.Contains(got, "no agent is reporting from n9") {
		t.Errorf("of a stranger and its own name: %s", got)
	}
	f.Dead["n4"] = true
	f.Pass()
	if got := output(replace.Replace(f.W, "n4", "")); !strings.Contains(got, "n4 is not reporting") || strings.Contains(got, "is online") {
		t.Errorf("of one that is gone: %s", got)
	}
}

// TestOneThatIsBehindMayGo checks that a lagging replica can be removed even if none is in sync,
// because it lacks the latest writes too.
func TestOneThatIsBehindMayGo(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 3)
	for _, node := range []string{"n2", "n3"} {
		assesstest.Redis(f.W, node).Redis.Link = "down"
	}
	if got := strings.Join(replace.Replace(f.W, "n3", "").Refused, "\n"); strings.Contains(got, "only in-sync replica") {
		t.Errorf("refused: %s", got)
	}
	assesstest.Redis(f.W, "n3").Redis.Link = "up"
	if got := strings.Join(replace.Replace(f.W, "n3", "").Refused, "\n"); !strings.Contains(got, "only in-sync replica") {
		t.Errorf("refused: %s", got)
	}
}

// TestARequestThatWaitsHoldsUpNothing checks that a removal that would leave too few sentinels
// records its wait once, and lets the previous removal's resets continue.
func TestARequestThatWaitsHoldsUpNothing(t *testing.T) {
	f := forgetting(t)
	p := replace.Plan{Node: "n1", Groups: []replace.Change{{Before: fleet.GroupSpec{Name: assesstest.Group}}}}
	f.W.Operations["r1"] = replace.New("r1", "test", f.Now, p)
	spec := replace.NewSpec(*f.W.Spec, replace.Replace(f.W, "n1", ""))
	f.W.Spec = &spec
	s, ok := f.Next(knownFor(time.Hour))
	if !ok || len(s.Groups) > 0 || len(s.Operations) != 1 || s.Operations[0].Node != "n1" || !strings.Contains(s.Operations[0].Waits, "until they are forgotten") {
		t.Fatalf("the wait is not noted: %v %+v", ok, s)
	}
	f.Take(s)
	if s, ok = f.Next(knownFor(time.Hour)); !ok || len(s.Groups) != 1 || s.Groups[0].Members.Forget == nil {
		t.Errorf("what had begun does not go on: %v %+v", ok, s)
	}
}

// TestThoseWhoLeftStillCount checks that a removed sentinel raises the required majority until it
// is forgotten. That can block the removal of a live node, but not of a dead one, which has no
// vote.
func TestThoseWhoLeftStillCount(t *testing.T) {
	f := forgetting(t) // n1, n2 and the newcomer n4; n3 is dead and known
	for _, node := range []string{"n2", "n4"} {
		if p := replace.Replace(f.W, node, ""); len(p.Refused) != 1 || !strings.Contains(p.Refused[0], "2 of its other sentinels can be reached, but a failover needs 3") ||
			!strings.Contains(p.Refused[0], "until they are forgotten") {
			t.Errorf("taking out %s is refused with %q", node, p.Refused)
		}
	}
	f.Dead["n4"] = true
	f.Report()
	assesstest.Kill(f.W, "n4")
	if p := replace.Replace(f.W, "n4", ""); len(p.Refused) > 0 {
		t.Errorf("taking out the dead n4 is refused: %q", p.Refused)
	}
	if p := replace.Replace(f.W, "n2", ""); !strings.Contains(strings.Join(p.Refused, "\n"), "bring their nodes back first; if the nodes are permanently lost, recreate the group") {
		t.Errorf("removing n2 with a dead n4 is refused with %q", p.Refused)
	}
	f.Dead["n4"] = false
	f.Until("done", 300, f.Done)
	if p := replace.Replace(f.W, "n2", ""); len(p.Refused) > 0 {
		t.Errorf("once n3 is forgotten taking out n2 is refused: %q", p.Refused)
	}
}

// TestOneOfTwoSentinels checks that the refusal cites too few sentinels for a live node, and the
// missing vote for a dead node.
func TestOneOfTwoSentinels(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 2)
	if p := replace.Replace(f.W, "n2", ""); !strings.Contains(strings.Join(p.Refused, "\n"), "it has 2 sentinels, and removing one would leave no majority for a failover") {
		t.Errorf("taking out one that lives is refused with %q", p.Refused)
	}
	f.Dead["n2"] = true
	f.Report()
	assesstest.Kill(f.W, "n2")
	if p := replace.Replace(f.W, "n2", ""); !strings.Contains(strings.Join(p.Refused, "\n"), "1 of its other sentinels can be reached, but a failover needs 2: bring their nodes back") {
		t.Errorf("taking out one that is dead is refused with %q", p.Refused)
	}
}

// TestNobodyLeavesDuringAFailover checks that a live node is not removed while a failover might
// promote it. A dead node can be removed (hazard S22).
func TestNobodyLeavesDuringAFailover(t *testing.T) {
	for name, tc := range map[string]struct {
		leads string
		flags string
		alive bool
		begun bool
	}{
		"a failover":                  {"n2", "master,failover_in_progress", true, false},
		"none":                        {"n2", "master", true, true},
		"of a machine that is off":    {"n2", "master,failover_in_progress", false, true},
		"one that its sentinel leads": {"n3", "master,failover_in_progress", true, true},
	} {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			f := operationtest.New(t, fleet.Sentinel, 3)
			op := replace.New("r0", "test", f.Now, replace.Replace(f.W, "n3", ""))
			spec := replace.NewSpec(*f.W.Spec, replace.Replace(f.W, "n3", ""))
			f.W.Operations["r0"], f.W.Spec = op, &spec
			assesstest.SentinelOn(f.W, tc.leads).Sentinel.MasterFlags = tc.flags
			assesstest.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Alive = tc.alive })
			s, _ := f.Next(operation.Options{})
			if len(s.Operations) != 1 || (len(s.Groups) > 0) != tc.begun || strings.Contains(s.Operations[0].Waits, "n2 is running a failover") == tc.begun {
				t.Errorf("the step is %+v", s)
			}
		})
	}
}

func TestTheMasterMovesFirst(t *testing.T) {
	f := operationtest.New(t, fleet.Sentinel, 5)
	p := replace.Replace(f.W, "n1", "")
	first := operation.New("r1", "test", f.Now, fleet.OperationFailover, []string{assesstest.Group})
	first.Node = "n1"
	spec := replace.NewSpec(*f.W.Spec, p)
	f.W.Operations["r0"], f.W.Operations["r1"], f.W.Spec = replace.New("r0", "test", f.Now, p), first, &spec
	s, _ := f.Next(operation.Options{Job: func(fleet.Operation) (*operation.Done, bool) { return nil, false }})
	if s.Job == nil || s.Job.For.Groups[0] != assesstest.Group || s.Job.For.Node != "n1" || s.Operations[0].ID != "r1" {
		t.Fatalf("the first step is %+v", s)
	}
	f.Take(s)
	under := func(fleet.Operation) (*operation.Done, bool) { return &operation.Done{Running: true}, false }
	if s, _ = f.Next(operation.Options{Job: under}); len(s.Operations) != 1 || s.Operations[0].Waits != "waiting for r1 (switchover of main from n1)" {
		t.Errorf("meanwhile the step is %+v", s)
	}
	f.Take(s)
	f.Master = "n2"
	f.Report()
	s, _ = f.Next(operation.Options{Job: func(fleet.Operation) (*operation.Done, bool) { return &operation.Done{}, false }})
	f.Take(s)
	if s, _ = f.Next(operation.Options{}); len(s.Groups) != 1 || s.Operations[0].Phase != fleet.OperationLeaving {
		t.Errorf("after it the step is %+v", s)
	}
}
