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
		story    string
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
			v := newVillage(t, c.topology, c.nodes)
			v.Dead[c.dead] = true
			v.report()
			id := v.apply(c.want)
			v.becomes(c.want)
			if d := cmp.Diff(c.story+"change of members and sentinels of group main completed (operation r00)\n", v.story()); d != "" || v.moves != c.moves {
				t.Errorf("after %d failovers:\n%s", v.moves, d)
			}
			if r, a := v.W.Requests[id], assess.Group(v.W, at.Group); r.Refused || r.Outcome != "members and sentinels of main match the spec" || !assess.Verified(a) {
				t.Errorf("%+v; %s", r, a.Reason)
			}
		})
	}
}

// TestTheQuorumOnTheWay checks that the quorum rises only after new sentinels have joined, and
// tracks each removal.
func TestTheQuorumOnTheWay(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 3)
	v.stuck[at.SentinelAddr("n5")] = true
	id := v.apply(on(three, five))
	if v.waits(id, "waiting for the new sentinel on n5 (it is stuck)"); v.is().Sentinel.Quorum != 2 || v.W.Groups[at.Group].Members.Monitor != nil {
		t.Errorf("the group is %+v", v.is())
	}
	v.stuck, v.after = nil, func() { at.SentinelOn(v.W, "n2").Sentinel.Peers[2].Reached = false }
	v.waits(id, "waiting for the sentinel on n2 to reach the sentinel on n4")
	v.Dead["n3"], v.after = true, nil // an existing member is not waited for
	v.becomes(on(three, five))
	v.Dead["n3"] = false
	v.apply(on(three, three))
	v.until("one has left", func() bool { return len(v.is().Sentinel.Nodes) == 4 })
	if q := v.is().Sentinel.Quorum; q != 3 {
		t.Errorf("the quorum of four is %d", q)
	}
}

// TestSettingsAndSentinelsThatAreAway checks that a change waits for running sentinels and lists
// offline ones in its outcome.
func TestSettingsAndSentinelsThatAreAway(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 5)
	at.SentinelOn(v.W, "n1").Sentinel.Change = 6 // from before a snapshot was restored
	v.Dead["n3"], v.after = true, func() {
		at.SentinelOn(v.W, "n2").Sentinel.Change, at.SentinelOn(v.W, "n4").Sentinel.Change = 6, 0
	}
	at.Silence(v.W, "n4")
	id := v.apply(on(five, five, retuned))
	if s := v.step(); s.Requests[0].Phase != fleet.OperationRunning || s.Requests[0].Since != v.W.Now {
		t.Errorf("the first step is %+v", s)
	}
	if v.step(); v.W.Requests[id].Waits != "group main: waiting for the group's goals to be written" {
		t.Errorf("%+v", v.W.Requests[id])
	}
	v.waits(id, "waiting for the sentinel on n2 to apply the new settings")
	v.after = func() { at.SentinelOn(v.W, "n4").Sentinel.Change = 0 }
	v.becomes(on(five, five, retuned))
	if got := v.W.Requests[id].Outcome; !strings.HasSuffix(got, "on return: the sentinel of main on n3, the sentinel of main on n4") {
		t.Error(got)
	}
	if m := v.W.Goals["n3"].Instances[1].Monitor; m.Change != 7 || m.DownAfter.Std() != 9*time.Second {
		t.Errorf("the goal of the one that is away has %+v", m)
	}

	v = newVillage(t, fleet.Sentinel, 3)
	v.Dead["n3"] = true
	id = v.apply(on(four, three))
	if v.becomes(on(four, three)); strings.Contains(v.W.Requests[id].Outcome, "on return") {
		t.Errorf("there are no settings to get: %s", v.W.Requests[id].Outcome)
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
		"there is no master": {func(w fleet.State, _ *fleet.InstanceReport) { at.Redis(w, "n1").Redis.Role = fleet.RoleReplica }, "waiting for the group to have a master"},
		"a sentinel lacks it": {func(w fleet.State, _ *fleet.InstanceReport) {
			at.SentinelOn(w, "n2").Sentinel.Replicas[2].Reached = false
		}, "on n2 to reach the replica on n4"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVillage(t, fleet.Sentinel, 3)
			v.after = func() {
				if r := at.Redis(v.W, "n4"); r != nil {
					c.edit(v.W, r)
				}
			}
			v.waits(v.apply(on("n1 n2 n4", three)), c.want)
			if len(v.is().Nodes) != 4 {
				t.Errorf("the group is on %v", v.is().Nodes)
			}
		})
	}
}

// TestGrowingWaits checks that a group's first sentinels are assigned only once all servers are in
// sync, and start only once no server could restart without querying them. The first wait can be
// aborted.
func TestGrowingWaits(t *testing.T) {
	v := newVillage(t, fleet.Replication, 3)
	v.stuck[at.Server("n2")] = true
	v.report()
	id := v.apply(on(three, three))
	v.waits(id, "waiting for the server on n2 (it is stuck)")
	if _, spec, err := kinds.All().Abort(v.W, v.W.Requests[id], "test"); err != nil || !spec.Spec.Groups[0].SameShape(on(three, "")) {
		t.Errorf("%+v, %v", spec, err)
	}
	v.stuck, v.after = nil, func() { at.Edit(v.W, "n3", func(r *fleet.ReportRecord) { r.Report.Epoch-- }) }
	v.waits(id, "waiting for the agent on n3 to learn about the sentinels")
	if _, _, err := kinds.All().Abort(v.W, v.W.Requests[id], "test"); err == nil || v.W.Requests[id].Since.Equal(v.W.Now) {
		t.Error("it has begun, and is aborted")
	}
	v.after = nil
	v.report()
	v.OnEachGoal(func(g *fleet.InstanceGoal) { g.Monitor = nil }, "n2")
	if v.step(); !strings.Contains(v.W.Requests[id].Waits, "agent on n2") {
		t.Errorf("its goal is the old one: %+v", v.W.Requests[id])
	}
	v.W.Goals["n2"] = fleet.Goal{}
	if v.step(); !v.W.Groups[at.Group].Members.Joining.Await {
		t.Error("it has no goal, and the sentinels start")
	}
	v.apply(on(three, ""))
	v.until("it halts", func() bool { return v.W.Requests["r01"].Halted })
	if got := v.W.Requests["r01"].Waits; !strings.Contains(got, "cannot be removed") || len(v.is().Sentinel.Nodes) != 3 {
		t.Error(got)
	}
}

// TestTakingBack checks that a newer spec takes over and immediately removes instances that never
// started, even without a Sentinel majority.
func TestTakingBack(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 1)
	v.stuck[at.SentinelAddr("n2")], v.stuck[at.SentinelAddr("n3")] = true, true
	v.after = func() {
		if r := at.SentinelOn(v.W, "n3"); r != nil {
			r.State = fleet.Absent
		}
	}
	first := v.apply(on("n1", three))
	v.waits(first, "waiting for the new sentinel on n2 (it is stuck)")
	v.apply(on("n1", "n1"))
	v.becomes(on("n1", "n1"))
	if r := v.W.Requests[first]; !r.Refused || r.Outcome != "operation r01 took over the remaining work" || !slices.Equal(v.W.Groups[at.Group].Members.Retired, []string{"n2", "n3"}) {
		t.Errorf("%+v", r)
	}

	v = newVillage(t, fleet.Sentinel, 3)
	v.Dead["n4"], v.after = true, func() {
		if r := at.Redis(v.W, "n5"); r != nil && r.Redis != nil {
			r.Redis.Link = "down"
		}
	}
	v.waits(v.apply(on(five, three)), "waiting for the server on n4")
	v.apply(on(three, three))
	if v.becomes(on(three, three)); !strings.Contains(v.story(), "no longer in the spec\nthe new replicas are in sync\nremoving the server on n5") {
		t.Errorf("n4 never ran, n5 did:\n%s", v.story())
	}

	v = newVillage(t, fleet.Sentinel, 3)
	v.stuck[at.SentinelAddr("n4")] = true
	v.waits(v.apply(on(three, five)), "on n4 (it is stuck)")
	v.Dead["n5"] = true // n5 has run, so it is removed normally
	v.apply(on(three, three))
	v.becomes(on(three, three))
}

// TestGrowingOnOtherNodes checks that a new spec can relocate initial sentinels that fail to start.
func TestGrowingOnOtherNodes(t *testing.T) {
	v := newVillage(t, fleet.Replication, 2)
	v.stuck[at.SentinelAddr("n4")], v.stuck[at.SentinelAddr("n5")] = true, true
	v.waits(v.apply(on("n1 n2", "n4 n5")), "on n4 (it is stuck)")
	v.apply(on("n1 n2", "n1"))
	v.until("the others are out", func() bool { return slices.Equal(v.is().Sentinel.Nodes, []string{"n1"}) })
	if q := v.is().Sentinel.Quorum; q != 1 || strings.Index(v.story(), "adding a sentinel on n1") > strings.Index(v.story(), "never started") {
		t.Errorf("the quorum is %d:\n%s", q, v.story())
	}
	v.becomes(on("n1 n2", "n1"))
}

// TestTwoOperators checks that each group follows the newest spec, and a waiting group blocks no
// other.
func TestTwoOperators(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 3)
	other := v.another("other")
	v.stuck[at.Server("n4")] = true
	first := v.apply(on(four, three), on(three, three, other, retuned))
	second := v.apply(on("n1 n2 n3 n5", three))
	if v.step(); !operation.Begun(v.W.Requests[first]) || v.W.Requests[second].Phase != fleet.OperationPending || len(v.W.Requests[second].Groups) != 1 {
		t.Fatalf("%+v", v.W.Requests)
	}
	paused, _ := kinds.All().Pause(v.W.Requests[second], "test")
	v.W.Requests[second] = paused
	v.waits(first, "waiting for r01 to take over")
	v.W.Requests[second], _ = operation.Resume(paused)
	v.becomes(on("n1 n2 n3 n5", three))
	if r := v.W.Requests[first]; r.Refused || !slices.Equal(r.Groups, []string{"other"}) || strings.Contains(v.story(), "n4") {
		t.Errorf("%+v\n%s", r, v.story())
	}

	id := v.apply(on(five, three), on(three, three, other))
	v.until("the other one has its settings", func() bool { return v.W.Groups["other"].Members.Monitor.ParallelSyncs == 1 })
	v.waits(id, "group main: waiting for the server on n4 (it is stuck)")
	delete(v.W.Groups, at.Group)
	if v.step(); v.W.Requests[id].Outcome != "members and sentinels of other match the spec; skipped, no longer serving: main" {
		t.Errorf("%+v", v.W.Requests[id])
	}
	id = v.apply(on(three, three, other, retuned))
	v.W.Spec.Spec.Groups = v.W.Spec.Spec.Groups[:1]
	if v.step(); !v.W.Requests[id].Refused || kinds.All().InWords(v.W.Requests[id]) != "change of members and sentinels of other: done; no longer serving: other" {
		t.Errorf("%+v", v.W.Requests[id])
	}
}

// TestWhoCannotLeaveYet checks that the rules of `node remove` apply and the blocked instance is
// named.
func TestWhoCannotLeaveYet(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 3)
	v.after = func() { at.Redis(v.W, "n2").Redis.Link = "down" }
	v.report()
	id := v.apply(on("n1 n2", three))
	v.waits(id, "group main: the server on n3 cannot be removed yet: n3 is the only in-sync replica; wait for another to catch up (n2)")
	v.after = func() { at.SentinelOn(v.W, "n2").Sentinel.MasterFlags = "master,failover_in_progress" }
	v.report()
	v.waits(id, "is running a failover that may promote n3")
	v.after = func() { at.Redis(v.W, "n3").Retired = false }
	v.waits(id, "waiting for redis-main-6379 to stop on n3")

	v = newVillage(t, fleet.Sentinel, 5)
	v.stuck[at.Server("n5")], v.after = true, func() { at.Redis(v.W, "n2").Redis.Link, at.Redis(v.W, "n3").Redis.Link = "down", "down" }
	v.report()
	v.waits(v.apply(on(three, five)), "the server on n4 cannot be removed yet: n4 is the only in-sync replica; wait for another to catch up (n2, n3)")
}

// TestMovingTheMaster checks that a switchover needs a healthy group, and that retries are delayed
// and limited.
func TestMovingTheMaster(t *testing.T) {
	want := on("n2 n3", three)
	v := newVillage(t, fleet.Sentinel, 3)
	v.after = func() { at.Redis(v.W, "n2").Redis.MasterAuthOK = false }
	v.report()
	id := v.apply(want)
	v.waits(id, "its master cannot be moved away from n1 yet: check credentials is failing")
	v.after, v.moved = func() { at.Redis(v.W, "n2").Redis.Drift = []string{"hz"} }, &operation.Moved{Over: true, Failed: true, Says: "no luck"}
	v.W.Requests["q"] = fleet.Operation{ID: "q", By: "operation " + id, At: v.Now.Add(time.Hour), Groups: []string{"other"}, Phase: fleet.OperationDone}
	v.until("it halts", func() bool { return v.W.Requests[id].Halted })
	if got := v.W.Requests[id].Waits; v.moves != 3 || !strings.Contains(got, "after 3 attempts, the master has not moved away from n1 (no luck)") {
		t.Errorf("%d tries: %s", v.moves, got)
	}
	first, second := v.W.Requests["r02"], v.W.Requests["r03"]
	if first.Node != "n1" || !slices.Equal(first.Force, []string{assess.CheckDrift}) || second.At.Sub(first.Since) != 10*time.Second {
		t.Errorf("%+v\n%+v", first, second)
	}
	v.W.Requests[id], _ = operation.Resume(v.W.Requests[id])
	v.moved = &operation.Moved{Over: true, Failed: true, Says: "too late", Result: []byte(`{"lossy":true}`)}
	v.until("it halts again", func() bool { return v.W.Requests[id].Halted })
	if got := v.W.Requests[id].Waits; v.moves != 4 || !strings.Contains(got, "may have lost writes (too late)") {
		t.Errorf("%d tries: %s", v.moves, got)
	}
	v.W.Requests[id], _ = operation.Resume(v.W.Requests[id])
	v.moved = nil
	v.becomes(want)
}

// TestForgettingBesideOtherOperations checks that no automatic reset operation starts during a
// change. A `node remove` may run, because it may remove the sentinel that blocks the change.
func TestForgettingBesideOtherOperations(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 5)
	v.Dead["n3"] = true
	id := v.apply(on(four, five))
	if v.waits(id, "waiting for the sentinel on n3, which is down or not reporting"); len(v.W.Requests) != 1 {
		t.Errorf("%+v", v.W.Requests)
	}
	v.Ask("n3", "")
	v.becomes(on("n1 n2 n4", "n1 n2 n4 n5"))

	v = newVillage(t, fleet.Sentinel, 5)
	id = v.apply(on("n2 n3 n4", five))
	v.W.Requests["s"] = fleet.Operation{ID: "s", Kind: fleet.OperationReplace, Node: "n9", Groups: []string{at.Group}, Phase: fleet.OperationPending}
	v.until("it ends", func() bool { return v.W.Requests[id].Phase == fleet.OperationDone })
	if !strings.Contains(v.story(), "to forget removed members\nremoving the server on n1") {
		t.Errorf("the master cannot move before they have forgotten:\n%s", v.story())
	}
}

// TestASentinelThatLeftAMemberComesBack checks that a removed sentinel is forgotten again even if
// its node is still a member.
func TestASentinelThatLeftAMemberComesBack(t *testing.T) {
	v := newVillage(t, fleet.Sentinel, 5)
	v.apply(on(five, four))
	v.becomes(on(five, four))
	v.knows["n2 main"] = append(v.knows["n2 main"], at.SentinelAddr("n5"))
	v.report()
	if v.step(); !strings.HasSuffix(v.story(), "n5 reappeared after its removal; resetting the sentinels again\n") {
		t.Error(v.story())
	}
}

func TestForesee(t *testing.T) {
	dead := func(node string) func(*village) { return func(v *village) { v.Dead[node] = true; v.report() } }
	report := func(node string, edit func(*fleet.Report)) func(*village) {
		return func(v *village) { at.Edit(v.W, node, func(r *fleet.ReportRecord) { edit(&r.Report) }) }
	}
	downAfter := func(d time.Duration) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(d) }
	}
	noMaster := func(v *village) { at.Redis(v.W, "n1").Redis.Role = fleet.RoleReplica }
	for name, c := range map[string]struct {
		is, want       fleet.GroupSpec
		before         func(*village)
		refused, moves string
	}{
		"more of both":            {is: on(three, three), want: on(four, five)},
		"the master leaves":       {is: on(three, three), want: on("n2 n3", three, downAfter(3*time.Second)), moves: "n1"},
		"too hasty for that":      {is: on(three, three), want: on("n2 n3", three, downAfter(2*time.Second)), refused: "down_after is below 3s"},
		"nobody takes over":       {is: on(three, ""), want: on("n2 n3", ""), refused: "has no automatic failover"},
		"somebody will":           {is: on(three, ""), want: on("n2 n3", three), moves: "n1"},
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
		"a member's report lacks": {is: on(three, three), want: on(three, three, retuned), before: func(v *village) { delete(v.W.Reports, "n3") }},
		"no engine":               {is: on(three, three), want: on(four, three), before: report("n4", func(r *fleet.Report) { r.Engines = nil }), refused: "n4 has no usable redis"},
		"a member's engine":       {is: on(three, three), want: on(four, three), before: report("n2", func(r *fleet.Report) { r.Engines = nil })},
		"an old agent":            {is: on(three, three), want: on(four, three), before: report("n2", func(r *fleet.Report) { r.HTTP = "" }), refused: "the agent on n2 runs version 0.1.0"},
		"it has not moved": {is: on(three, three), want: on(four, three), refused: "redis-main-6379 on n2 was adopted and still runs under redis.service",
			before: report("n2", func(r *fleet.Report) {
				r.Instances[0].Under, r.Instances[1].Under = "redis.service", "sentinel.service"
			})},
		"no master":                 {is: on(three, three), want: on(four, three), before: noMaster, refused: "it has no master"},
		"settings without a master": {is: on(three, three), want: on(three, three, retuned), before: noMaster},
		"a replica that never came": {is: on("n1", ""), want: on("n1", ""), before: func(v *village) {
			v.stuck[at.Server("n2")] = true
			v.waits(v.apply(on("n1 n2", "")), "(it is stuck)")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVillage(t, c.is.Topology, len(c.is.Nodes))
			if c.before != nil {
				c.before(v)
			}
			refused, moves := replace.Foresee(v.W, v.is(), c.want)
			if len(refused) != min(1, len(c.refused)) || !strings.Contains(strings.Join(refused, ""), c.refused) || moves != c.moves {
				t.Errorf("refused: %q; the master moves from %q", refused, moves)
			}
		})
	}
}
