package replace_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	three = "n1 n2 n3"
	four  = "n1 n2 n3 n4"
	five  = "n1 n2 n3 n4 n5"
)

func retuned(g *fleet.GroupSpec) {
	g.OnCrash, g.Sentinel.ParallelSyncs = fleet.OnCrashRestart, 2
	g.Sentinel.DownAfter, g.Sentinel.FailoverTimeout = fleet.Duration(9*time.Second), fleet.Duration(20*time.Second)
}

func quorumOf(n int) func(*fleet.GroupSpec) {
	return func(g *fleet.GroupSpec) { g.Sentinel.Quorum = n }
}

func TestReshape(t *testing.T) {
	forget := func(nodes string) (out string) {
		for _, node := range strings.Fields(nodes) {
			out += "resetting the sentinel on " + node + " to forget removed members\n"
		}
		return out
	}
	const out, settings = "; the files are kept\n", "updating the sentinel settings\n"
	const known, inSync = "the new sentinels have joined\n", "the new replicas are in sync\n"
	for name, c := range map[string]struct {
		topology fleet.Topology
		nodes    int
		dead     string
		want     fleet.GroupSpec
		trace    string
		moves    int
	}{
		"settings": {fleet.Sentinel, 3, "", on(three, three, retuned, quorumOf(3), func(g *fleet.GroupSpec) { g.Service = "other" }),
			"service renamed to other\n" + settings, 0},
		"a replica more":                 {fleet.Sentinel, 3, "", on(four, three), "adding a replica on n4\n" + inSync, 0},
		"sentinels alone on their nodes": {fleet.Sentinel, 3, "", on(three, five), "adding a sentinel on n4, n5\n" + known + settings, 0},
		"members keep their replicas": {fleet.Sentinel, 5, "", on(five, three),
			"removing the sentinel on n4" + out + "removing the sentinel on n5" + out + forget(three), 0},
		"the master keeps its server": {fleet.Sentinel, 5, "", on(five, "n2 n3 n4 n5"), "removing the sentinel on n1" + out + forget("n2 n3 n4 n5"), 0},
		"the master goes last": {fleet.Sentinel, 3, "", on("n3 n4", "n3 n4 n5", retuned),
			settings + "adding a sentinel on n4, n5\n" + known + "adding a replica on n4\n" + inSync + "removing the server and the sentinel on n2" + out + forget("n1 n3 n4 n5") +
				"removing the server and the sentinel on n1" + out + forget("n3 n4 n5"), 1},
		"the dead go first": {fleet.Sentinel, 5, "n5", on(three, three),
			"removing the server and the sentinel on n5" + out + "removing the server and the sentinel on n4" + out + forget(three), 0},
		"who left counts until it is forgotten": {fleet.Sentinel, 7, "", on("n1 n2 n3 n4 n5 n6 n7", three),
			"removing the sentinel on n4" + out + "removing the sentinel on n5" + out + "removing the sentinel on n6" + out + forget("n1 n2 n3 n7") + "removing the sentinel on n7" + out + forget(three), 0},
		"without sentinels": {fleet.Replication, 3, "", on("n1 n2 n4", ""), "adding a replica on n4\n" + inSync + "removing the server on n3" + out, 0},
		"it grows":          {fleet.Replication, 3, "", on(three, three, retuned), "adding a sentinel on n1, n2, n3\nstarting the sentinels\n" + known, 0},
		"it grows past a dead node": {fleet.Replication, 3, "n3", on("n1 n2 n4", "n1 n2 n4"),
			"adding a sentinel on n1, n2, n4\nstarting the sentinels\n" + known + "adding a replica on n4\n" + inSync + "removing the server on n3" + out, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.topology, c.nodes)
			f.Dead[c.dead] = true
			f.report()
			id := f.apply(c.want)
			f.becomes(c.want)
			if d := cmp.Diff(c.trace+"reconfiguration of group main completed (operation r00)\n", f.trace()); d != "" || f.moves != c.moves {
				t.Errorf("after %d failovers:\n%s", f.moves, d)
			}
			if op, a := f.W.Operations[id], assess.Group(f.W, at.Group); op.Refused || op.Outcome != "reconfigured main as in the spec" || !assess.Verified(a) {
				t.Errorf("%+v; %s", op, a.Reason)
			}
		})
	}
}

// TestTheQuorumOnTheWay checks that the quorum rises only after new sentinels have joined, and
// tracks each removal.
func TestTheQuorumOnTheWay(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3)
	f.stuck[at.SentinelAddr("n5")] = true
	id := f.apply(on(three, five))
	if f.waits(id, "waiting for the new sentinel on n5 (it is stuck)"); f.is().Sentinel.Quorum != 2 || f.W.Groups[at.Group].Members.Monitor != nil {
		t.Errorf("the group is %+v", f.is())
	}
	f.stuck, f.after = nil, func() { at.SentinelOn(f.W, "n2").Sentinel.Peers[2].Reached = false }
	f.waits(id, "waiting for the sentinel on n2 to reach the sentinel on n4")
	f.Dead["n3"], f.after = true, nil // an existing member is not waited for
	f.becomes(on(three, five))
	f.Dead["n3"] = false
	f.apply(on(three, three))
	f.until("one has left", func() bool { return len(f.is().Sentinel.Nodes) == 4 })
	if q := f.is().Sentinel.Quorum; q != 3 {
		t.Errorf("the quorum of four is %d", q)
	}
}

// TestSettingsAndSentinelsThatAreAway checks that a change waits for running sentinels and lists
// offline ones in its outcome.
func TestSettingsAndSentinelsThatAreAway(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 5)
	at.SentinelOn(f.W, "n1").Sentinel.Change = 6 // from before a snapshot was restored
	f.Dead["n3"], f.after = true, func() {
		at.SentinelOn(f.W, "n2").Sentinel.Change, at.SentinelOn(f.W, "n4").Sentinel.Change = 6, 0
	}
	at.Silence(f.W, "n4")
	id := f.apply(on(five, five, retuned))
	if s := f.step(); s.Operations[0].Phase != fleet.OperationRunning || s.Operations[0].Since != f.W.Now {
		t.Errorf("the first step is %+v", s)
	}
	if f.step(); f.W.Operations[id].Waits != "group main: waiting for the group's goals to be written" {
		t.Errorf("%+v", f.W.Operations[id])
	}
	f.waits(id, "waiting for the sentinel on n2 to apply the new settings")
	f.after = func() { at.SentinelOn(f.W, "n4").Sentinel.Change = 0 }
	f.becomes(on(five, five, retuned))
	if got := f.W.Operations[id].Outcome; !strings.HasSuffix(got, "on return: the sentinel of main on n3, the sentinel of main on n4") {
		t.Error(got)
	}
	if m := f.W.Goals["n3"].Instances[1].Monitor; m.Change != 7 || m.DownAfter.Std() != 9*time.Second {
		t.Errorf("the goal of the one that is away has %+v", m)
	}

	f = newFixture(t, fleet.Sentinel, 3)
	f.Dead["n3"] = true
	id = f.apply(on(four, three))
	if f.becomes(on(four, three)); strings.Contains(f.W.Operations[id].Outcome, "on return") {
		t.Errorf("there are no settings to get: %s", f.W.Operations[id].Outcome)
	}
}

func TestNobodyGoesBeforeTheNewcomerIsFit(t *testing.T) {
	const late = "waiting for the server on n4 to sync"
	for name, c := range map[string]struct {
		edit func(fleet.State, *fleet.InstanceReport)
		want string
	}{
		"it is down":         {func(_ fleet.State, r *fleet.InstanceReport) { r.State = fleet.Held }, "waiting for the server on n4"},
		"it is not reported": {func(_ fleet.State, r *fleet.InstanceReport) { r.ID = "other" }, "waiting for the server on n4"},
		"it has no link":     {func(_ fleet.State, r *fleet.InstanceReport) { r.Redis.Link = "down" }, late},
		"it has to catch up": {func(_ fleet.State, r *fleet.InstanceReport) { r.Redis.ReplicaPriority = 0 }, late},
		"it follows another": {func(_ fleet.State, r *fleet.InstanceReport) { r.Redis.Master = at.Server("n2") }, late},
		"there is no master": {func(state fleet.State, _ *fleet.InstanceReport) { at.Redis(state, "n1").Redis.Role = fleet.RoleReplica }, "waiting for the group to have a master"},
		"a sentinel lacks it": {func(state fleet.State, _ *fleet.InstanceReport) {
			at.SentinelOn(state, "n2").Sentinel.Replicas[2].Reached = false
		}, "on n2 to reach the replica on n4"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fleet.Sentinel, 3)
			f.after = func() {
				if r := at.Redis(f.W, "n4"); r != nil {
					c.edit(f.W, r)
				}
			}
			f.waits(f.apply(on("n1 n2 n4", three)), c.want)
			if len(f.is().Nodes) != 4 {
				t.Errorf("the group is on %v", f.is().Nodes)
			}
		})
	}
}

// TestGrowingWaits checks that a group's first sentinels are assigned only once all servers are in
// sync, and start only once no server could restart without querying them. The first wait can be
// aborted.
func TestGrowingWaits(t *testing.T) {
	f := newFixture(t, fleet.Replication, 3)
	f.stuck[at.Server("n2")] = true
	f.report()
	id := f.apply(on(three, three))
	f.waits(id, "waiting for the server on n2 (it is stuck)")
	if _, spec, err := kinds.All().Abort(f.W, f.W.Operations[id], "test"); err != nil || !spec.Spec.Groups[0].SameShape(on(three, "")) {
		t.Errorf("%+v, %v", spec, err)
	}
	f.stuck, f.after = nil, func() { at.Edit(f.W, "n3", func(r *fleet.ReportRecord) { r.Report.Epoch-- }) }
	f.waits(id, "waiting for the agent on n3 to learn about the sentinels")
	if _, _, err := kinds.All().Abort(f.W, f.W.Operations[id], "test"); err == nil || f.W.Operations[id].Since.Equal(f.W.Now) {
		t.Error("it has begun, and is aborted")
	}
	f.after = nil
	f.report()
	f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Monitor = nil }, "n2")
	if f.step(); !strings.Contains(f.W.Operations[id].Waits, "agent on n2") {
		t.Errorf("its goal is the old one: %+v", f.W.Operations[id])
	}
	f.W.Goals["n2"] = fleet.Goal{}
	if f.step(); !f.W.Groups[at.Group].Members.Joining.Await {
		t.Error("it has no goal, and the sentinels start")
	}
	f.apply(on(three, ""))
	f.until("it halts", func() bool { return f.W.Operations["r01"].Halted })
	if got := f.W.Operations["r01"].Waits; !strings.Contains(got, "cannot be removed") || len(f.is().Sentinel.Nodes) != 3 {
		t.Error(got)
	}
}

// TestTakingBack checks that a newer spec takes over and immediately removes instances that never
// started, even without a Sentinel majority.
func TestTakingBack(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 1)
	f.stuck[at.SentinelAddr("n2")], f.stuck[at.SentinelAddr("n3")] = true, true
	f.after = func() {
		if r := at.SentinelOn(f.W, "n3"); r != nil {
			r.State = fleet.Absent
		}
	}
	first := f.apply(on("n1", three))
	f.waits(first, "waiting for the new sentinel on n2 (it is stuck)")
	f.apply(on("n1", "n1"))
	f.becomes(on("n1", "n1"))
	if op := f.W.Operations[first]; !op.Refused || op.Outcome != "operation r01 took over the remaining work" || !slices.Equal(f.W.Groups[at.Group].Members.Retired, []string{"n2", "n3"}) {
		t.Errorf("%+v", op)
	}

	f = newFixture(t, fleet.Sentinel, 3)
	f.Dead["n4"], f.after = true, func() {
		if r := at.Redis(f.W, "n5"); r != nil && r.Redis != nil {
			r.Redis.Link = "down"
		}
	}
	f.waits(f.apply(on(five, three)), "waiting for the server on n4")
	f.apply(on(three, three))
	if f.becomes(on(three, three)); !strings.Contains(f.trace(), "no longer in the spec\nthe new replicas are in sync\nremoving the server on n5") {
		t.Errorf("n4 never ran, n5 did:\n%s", f.trace())
	}

	f = newFixture(t, fleet.Sentinel, 3)
	f.stuck[at.SentinelAddr("n4")] = true
	f.waits(f.apply(on(three, five)), "on n4 (it is stuck)")
	f.Dead["n5"] = true // n5 has run, so it is removed normally
	f.apply(on(three, three))
	f.becomes(on(three, three))
}

// TestGrowingOnOtherNodes checks that a new spec can relocate initial sentinels that fail to start.
func TestGrowingOnOtherNodes(t *testing.T) {
	f := newFixture(t, fleet.Replication, 2)
	f.stuck[at.SentinelAddr("n4")], f.stuck[at.SentinelAddr("n5")] = true, true
	f.waits(f.apply(on("n1 n2", "n4 n5")), "on n4 (it is stuck)")
	f.apply(on("n1 n2", "n1"))
	f.until("the others are out", func() bool { return slices.Equal(f.is().Sentinel.Nodes, []string{"n1"}) })
	if q := f.is().Sentinel.Quorum; q != 1 || strings.Index(f.trace(), "adding a sentinel on n1") > strings.Index(f.trace(), "never started") {
		t.Errorf("the quorum is %d:\n%s", q, f.trace())
	}
	f.becomes(on("n1 n2", "n1"))
}

// TestTwoOperators checks that each group follows the newest spec, and a waiting group blocks no
// other.
func TestTwoOperators(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3)
	other := f.another("other")
	f.stuck[at.Server("n4")] = true
	first := f.apply(on(four, three), on(three, three, other, retuned))
	second := f.apply(on("n1 n2 n3 n5", three))
	if f.step(); !operation.Begun(f.W.Operations[first]) || f.W.Operations[second].Phase != fleet.OperationPending || len(f.W.Operations[second].Groups) != 1 {
		t.Fatalf("%+v", f.W.Operations)
	}
	paused, _ := kinds.All().Pause(f.W.Operations[second], "test")
	f.W.Operations[second] = paused
	f.waits(first, "waiting for r01 to take over")
	f.W.Operations[second], _ = operation.Resume(paused)
	f.becomes(on("n1 n2 n3 n5", three))
	if op := f.W.Operations[first]; op.Refused || !slices.Equal(op.Groups, []string{"other"}) || strings.Contains(f.trace(), "n4") {
		t.Errorf("%+v\n%s", op, f.trace())
	}

	id := f.apply(on(five, three), on(three, three, other))
	f.until("the other one has its settings", func() bool { return f.W.Groups["other"].Members.Monitor.ParallelSyncs == 1 })
	f.waits(id, "group main: waiting for the server on n4 (it is stuck)")
	delete(f.W.Groups, at.Group)
	if f.step(); f.W.Operations[id].Outcome != "reconfigured other as in the spec; skipped, no longer serving: main" {
		t.Errorf("%+v", f.W.Operations[id])
	}
	id = f.apply(on(three, three, other, retuned))
	f.W.Spec.Spec.Groups = f.W.Spec.Spec.Groups[:1]
	if f.step(); !f.W.Operations[id].Refused || kinds.All().DescribeProgress(f.W.Operations[id]) != "reconfiguration of other: done; no longer serving: other" {
		t.Errorf("%+v", f.W.Operations[id])
	}
}

// TestWhoCannotLeaveYet checks that the rules of `node remove` apply and the blocked instance is
// named.
func TestWhoCannotLeaveYet(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3)
	f.after = func() { at.Redis(f.W, "n2").Redis.Link = "down" }
	f.report()
	id := f.apply(on("n1 n2", three))
	f.waits(id, "group main: the server on n3 cannot be removed yet: n3 is the only in-sync replica; wait for another to catch up (n2)")
	f.after = func() { at.SentinelOn(f.W, "n2").Sentinel.MasterFlags = "master,failover_in_progress" }
	f.report()
	f.waits(id, "is running a failover that may promote n3")
	f.after = func() { at.Redis(f.W, "n3").Retired = false }
	f.waits(id, "waiting for redis-main-6379 to stop on n3")

	f = newFixture(t, fleet.Sentinel, 5)
	f.stuck[at.Server("n5")], f.after = true, func() { at.Redis(f.W, "n2").Redis.Link, at.Redis(f.W, "n3").Redis.Link = "down", "down" }
	f.report()
	f.waits(f.apply(on(three, five)), "the server on n4 cannot be removed yet: n4 is the only in-sync replica; wait for another to catch up (n2, n3)")
}

func TestFullMasterIsMoved(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3)
	f.after = func() { at.Redis(f.W, "n1").Redis.Full = &fleet.FullMemory{} }
	f.report()
	f.apply(on("n2 n3", three))
	f.until("a switchover", func() bool { return slices.Contains(f.W.Operations["r01"].Force, assess.CheckWritable) })
}

// TestMovingTheMaster checks that a switchover needs a healthy group, and that retries are delayed
// and limited.
func TestMovingTheMaster(t *testing.T) {
	want := on("n2 n3", three)
	f := newFixture(t, fleet.Sentinel, 3)
	f.after = func() { at.Redis(f.W, "n2").Redis.MasterAuthOK = false }
	f.report()
	id := f.apply(want)
	f.waits(id, "its master cannot be moved away from n1 yet: check credentials is failing")
	f.after, f.moved = func() { at.Redis(f.W, "n2").Redis.Drift = []string{"hz"} }, &operation.Done{Err: "no luck"}
	f.W.Operations["q"] = fleet.Operation{ID: "q", By: "operation " + id, At: f.Now.Add(time.Hour), Groups: []string{"other"}, Phase: fleet.OperationDone}
	f.until("it halts", func() bool { return f.W.Operations[id].Halted })
	if got := f.W.Operations[id].Waits; f.moves != 3 || !strings.Contains(got, "after 3 attempts, the master has not moved away from n1 (no luck)") {
		t.Errorf("%d tries: %s", f.moves, got)
	}
	first, second := f.W.Operations["r02"], f.W.Operations["r03"]
	if first.Node != "n1" || !slices.Equal(first.Force, []string{assess.CheckDrift}) || second.At.Sub(first.Since) != 10*time.Second {
		t.Errorf("%+v\n%+v", first, second)
	}
	f.W.Operations[id], _ = operation.Resume(f.W.Operations[id])
	f.moved = &operation.Done{Err: "too late", Result: []byte(`{"lossy":true}`)}
	f.until("it halts again", func() bool { return f.W.Operations[id].Halted })
	if got := f.W.Operations[id].Waits; f.moves != 4 || !strings.Contains(got, "may have lost writes (too late)") {
		t.Errorf("%d tries: %s", f.moves, got)
	}
	f.W.Operations[id], _ = operation.Resume(f.W.Operations[id])
	f.moved = nil
	f.becomes(want)
}

// TestForgettingAlongsideOtherOperations checks that no automatic reset operation starts during a
// change. A `node remove` may run, because it may remove the sentinel that blocks the change.
func TestForgettingAlongsideOtherOperations(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 5)
	f.Dead["n3"] = true
	id := f.apply(on(four, five))
	if f.waits(id, "waiting for the sentinel on n3, which is down or not reporting"); len(f.W.Operations) != 1 {
		t.Errorf("%+v", f.W.Operations)
	}
	f.Ask("n3", "")
	f.becomes(on("n1 n2 n4", "n1 n2 n4 n5"))

	f = newFixture(t, fleet.Sentinel, 5)
	id = f.apply(on("n2 n3 n4", five))
	f.W.Operations["s"] = fleet.Operation{ID: "s", Kind: fleet.OperationReplace, Node: "n9", Groups: []string{at.Group}, Phase: fleet.OperationPending}
	f.until("it ends", func() bool { return f.W.Operations[id].Phase == fleet.OperationDone })
	if !strings.Contains(f.trace(), "to forget removed members\nremoving the server on n1") {
		t.Errorf("the master cannot move before they have forgotten:\n%s", f.trace())
	}
}

// TestASentinelThatLeftAMemberComesBack checks that a removed sentinel is forgotten again even if
// its node is still a member.
func TestASentinelThatLeftAMemberComesBack(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 5)
	f.apply(on(five, four))
	f.becomes(on(five, four))
	f.knows["n2 main"] = append(f.knows["n2 main"], at.SentinelAddr("n5"))
	f.report()
	if f.step(); !strings.HasSuffix(f.trace(), "n5 reappeared after its removal; resetting the sentinels again\n") {
		t.Error(f.trace())
	}
}

func TestForesee(t *testing.T) {
	dead := func(node string) func(*fixture) { return func(f *fixture) { f.Dead[node] = true; f.report() } }
	report := func(node string, edit func(*fleet.Report)) func(*fixture) {
		return func(f *fixture) { at.Edit(f.W, node, func(r *fleet.ReportRecord) { edit(&r.Report) }) }
	}
	downAfter := func(d time.Duration) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(d) }
	}
	noMaster := func(f *fixture) { at.Redis(f.W, "n1").Redis.Role = fleet.RoleReplica }
	for name, c := range map[string]struct {
		is, want       fleet.GroupSpec
		before         func(*fixture)
		refused, moves string
	}{
		"more of both":            {is: on(three, three), want: on(four, five)},
		"the master leaves":       {is: on(three, three), want: on("n2 n3", three, downAfter(3*time.Second)), moves: "n1"},
		"too hasty for that":      {is: on(three, three), want: on("n2 n3", three, downAfter(2*time.Second)), refused: "down_after is below 3s"},
		"no node takes over":      {is: on(three, ""), want: on("n2 n3", ""), refused: "has no automatic failover"},
		"a node will":             {is: on(three, ""), want: on("n2 n3", three), moves: "n1"},
		"the last replica":        {is: on("n1 n2", ""), want: on("n1", ""), refused: "the last replica and leaves the only copy of the data on n1"},
		"it never had one":        {is: on("n1", ""), want: on("n1", three)},
		"two sentinels":           {is: on(three, three), want: on(three, "n1 n2"), refused: "to 2, so losing one node would leave no quorum"},
		"three are enough":        {is: on(five, five), want: on(five, three)},
		"two, as before":          {is: on("n1 n2", "n1 n2"), want: on(three, "n1 n2")},
		"a quorum of all":         {is: on(three, three), want: on(three, three, quorumOf(3))},
		"one of which is down":    {is: on(three, three), want: on(three, three, quorumOf(3)), before: dead("n3"), refused: "quorum 3 of 3 cannot be met while the sentinel on n3 is down"},
		"that one goes":           {is: on(five, five), want: on(five, three, quorumOf(3)), before: dead("n5")},
		"just enough are up":      {is: on(five, five), want: on(five, five, quorumOf(4)), before: dead("n5")},
		"no worse than it is":     {is: on("n1 n2", "n1 n2"), want: on("n1 n2", "n1 n2", retuned), before: dead("n2")},
		"an unknown server":       {is: on(three, three), want: on(three+" n9", three), refused: "no agent is reporting from n9"},
		"an unknown sentinel":     {is: on(three, three), want: on(three, three+" n9"), refused: "no agent is reporting from n9"},
		"a member's report lacks": {is: on(three, three), want: on(three, three, retuned), before: func(f *fixture) { delete(f.W.Reports, "n3") }},
		"no engine":               {is: on(three, three), want: on(four, three), before: report("n4", func(r *fleet.Report) { r.Engines = nil }), refused: "n4 has no usable redis"},
		"a member's engine":       {is: on(three, three), want: on(four, three), before: report("n2", func(r *fleet.Report) { r.Engines = nil })},
		"an unreadable report": {is: on(three, three), want: on(four, three), refused: "the report of n2 cannot be read: damaged",
			before: func(f *fixture) { f.W.Reports["n2"] = fleet.ReportRecord{Alive: true, Problem: "damaged"} }},
		"it has not moved": {is: on(three, three), want: on(four, three), refused: "redis-main-6379 on n2 was adopted and still runs under redis.service",
			before: report("n2", func(r *fleet.Report) {
				r.Instances[0].Under, r.Instances[1].Under = "redis.service", "sentinel.service"
			})},
		"no master":                 {is: on(three, three), want: on(four, three), before: noMaster, refused: "it has no master"},
		"settings without a master": {is: on(three, three), want: on(three, three, retuned), before: noMaster},
		"a replica that never came": {is: on("n1", ""), want: on("n1", ""), before: func(f *fixture) {
			f.stuck[at.Server("n2")] = true
			f.waits(f.apply(on("n1 n2", "")), "(it is stuck)")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.is.Topology, len(c.is.Nodes))
			if c.before != nil {
				c.before(f)
			}
			refused, moves := replace.Foresee(f.W, f.is(), c.want)
			if len(refused) != min(1, len(c.refused)) || !strings.Contains(strings.Join(refused, ""), c.refused) || moves != c.moves {
				t.Errorf("refused: %q; the master moves from %q", refused, moves)
			}
		})
	}
}
