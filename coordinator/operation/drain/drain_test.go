package drain_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
)

const stays = "; the node stays drained until you run redfleet undrain n1"

// TestDrainOfAMaster checks that a drain retries a refused switchover, and completes once the node
// cannot be promoted again.
func TestDrainOfAMaster(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 0)
	id := f.ask(fleet.OperationDrain, "n1")
	f.step(id)
	if move := f.W.Operations["r02"]; !f.W.Drained("n1") || move.Kind != fleet.OperationFailover || move.Node != "n1" || move.Within == 0 || len(move.Force) == 0 {
		t.Fatalf("%+v", move)
	}
	want(t, f.reports(id), "begun: main: switchover in progress")
	f.end("r02", true, "")
	f.wait(5*time.Second - 1)
	want(t, f.reports(id), "begun: main: the master is still on n1 (so it went)")
	f.wait(1)
	f.step(id)
	want(t, f.reports(id), "begun: main: switchover in progress")
	f.end("r03", false, "")
	want(t, f.reports(id), "begun: main: the master is still on n1") // the reports lag
	f.Master = "n2"
	f.Report()
	want(t, f.reports(id), "begun: main: waiting for the replica on n1 to become ineligible for promotion")
	f.redis("n1").ReplicaPriority = 0
	want(t, f.reports(id), "begun: main: waiting up to 10 s for the sentinels to see that n1 is ineligible for promotion")
	f.follow("n2")
	f.sentinel("n1").MasterFlags = "master,failover_in_progress"
	assesstest.Seen(f.sentinel("n1").Replicas, assesstest.Server("n1")).Promotable = true
	want(t, f.reports(id), "begun: main: the sentinel on n1 reports master 10.0.0.2:6379 (master,failover_in_progress)")
	f.follow("n2")
	f.sentinel("n3").Master = assesstest.Server("n1")
	want(t, f.reports(id), "begun: main: the sentinel on n3 reports master 10.0.0.1:6379 (master)")
	f.follow("n2")
	f.wait(deadline)
	want(t, f.reports(id), "done: n1 is safe to shut down; masters moved: main to n2")
	want(t, f.reports(f.ask(fleet.OperationDrain, "n1")), "done: n1 is safe to shut down")
	want(t, fmt.Sprint(len(f.Events), f.Events[0].Group, ": ", f.Events[0].What), "1main: n1 is drained")
}

func TestDrainAlongsideARemoval(t *testing.T) {
	for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Cluster} {
		f := newFixture(t, topology, 3, 0)
		spec := operation.Without(*f.W.Spec, assesstest.Group)
		f.W.Spec = &spec
		if got := drain.Refusals(f.W, "n1", nil); len(got) != 1 || !strings.Contains(got[0], "no longer in the spec") {
			t.Errorf("%s: %q", topology, got)
		}
	}
}

// TestDrainEndsBadly checks that a drain fails at its deadline or if writes may have been lost.
func TestDrainEndsBadly(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 0)
	id := f.ask(fleet.OperationDrain, "n1")
	f.Dead["n3"] = true
	f.Report()
	f.wait(deadline - 1)
	const why = "main: 1 of 3 sentinels would be left, and a failover needs 2"
	want(t, f.reports(id), "begun: "+why)
	f.wait(1)
	want(t, f.reports(id), "refused: after 1m, n1 is still not safe to shut down: "+why+stays+`{"late":true}`)

	f = newFixture(t, fleet.Sentinel, 3, 0)
	id = f.ask(fleet.OperationDrain, "n1")
	f.wait(deadline) // as if no coordinator ran; no master may move after the deadline
	want(t, f.reports(id), "refused: after 1m, n1 is still not safe to shut down: main: the master is still on n1"+stays+`{"late":true}`)

	f = newFixture(t, fleet.Sentinel, 3, 0)
	id = f.ask(fleet.OperationDrain, "n1")
	f.step(id)
	f.end("r02", true, `{"lossy":true}`)
	want(t, f.reports(id), "refused: a switchover of main may have lost writes (so it went)"+stays+`{"lossy":true}`)
}

// TestDrainOfManyGroups checks that at most five masters move concurrently, and messages list at
// most five groups.
func TestDrainOfManyGroups(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 6)
	want(t, strings.Join(drain.GroupsOn(f.W, "n1"), " "), "g0 g1 g2 g3 g4 g5 main")
	id := f.ask(fleet.OperationDrain, "n1", "g1")
	moving := func() (groups []string) {
		for range 8 {
			f.step(id)
		}
		for _, op := range operation.Open(f.W) {
			groups = append(groups, op.Groups...)
		}
		return groups
	}
	want(t, fmt.Sprint(moving()), "[g0 g2 g3 g4 g5]")
	if message := f.reports(id); !strings.HasSuffix(message, "g5: switchover in progress; and 1 more") {
		t.Error(message)
	}
	f.end("r02", false, "")
	want(t, fmt.Sprint(moving()), "[g2 g3 g4 g5 main]")
	f.follow("n2")
	if message := f.reports(id); !strings.HasSuffix(message, "; main: switchover in progress") {
		t.Error(message)
	}
	for _, op := range operation.Open(f.W)[1:] {
		f.end(op.ID, false, "")
	}
	want(t, f.reports(id), "done: n1 is safe to shut down; masters moved: g0 to n2, g2 to n2, g3 to n2, g4 to n2, g5 to n2, and 1 more; skipped: g1")
}

func TestTheLastFailoverCounts(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 0)
	id := f.ask(fleet.OperationDrain, "n1")
	for range 10 {
		f.step(id)
		want(t, f.reports(id), "begun: main: switchover in progress")
		f.end(fmt.Sprintf("r%02d", f.ids), true, "")
		f.wait(5 * time.Second)
	}
}

func TestDrainWithoutAMove(t *testing.T) {
	for name, tc := range map[string]struct {
		topology fleet.Topology
		edit     func(*fixture)
		want     string
	}{
		"dead":             {fleet.Sentinel, func(f *fixture) { f.Dead["n3"] = true; f.follow("n1") }, ""},
		"a sentinel alone": {fleet.Sentinel, func(f *fixture) { f.without("n3", fleet.KindRedis) }, ""},
		"the last heir":    {fleet.Sentinel, func(f *fixture) { f.follow("n1"); f.redis("n2").ReplicaPriority = 0 }, "; groups that cannot fail over until it returns: main"},
		"no sentinels":     {fleet.Replication, func(f *fixture) { f.follow("n1"); f.redis("n2").ReplicaPriority = 0 }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, tc.topology, 3, 0)
			id := f.ask(fleet.OperationDrain, "n3")
			tc.edit(f)
			want(t, f.reports(id), "done: n3 is safe to shut down"+tc.want)
		})
	}
}

// TestDrainAlongsideOtherOperations checks that a drain waits for operations that may have an instance
// down.
func TestDrainAlongsideOtherOperations(t *testing.T) {
	const rollout, replace = fleet.OperationRollout, fleet.OperationReplace
	has := func(s *fleet.Settings) func(*fixture, *fleet.Operation) {
		return func(f *fixture, _ *fleet.Operation) {
			assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Settings = s })
		}
	}
	ghost := func(sentinel bool, paused string) func(*fixture, *fleet.Operation) {
		return func(f *fixture, op *fleet.Operation) {
			s := assesstest.SentinelOn(f.W, "n1").Sentinel
			if op.Paused = paused; sentinel {
				s.Peers = append(s.Peers, fleet.SeenInstance{Addr: fleet.Addr{Host: "192.0.2.9", Port: 26379}, Flags: "s_down,sentinel"})
			} else {
				s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: fleet.Addr{Host: "192.0.2.9", Port: 6379}, Flags: "s_down,slave"})
			}
		}
	}
	turn := has(&fleet.Settings{Rolling: &fleet.Rolling{Awaited: []string{"n2"}}})
	ends := func(kind fleet.Kind) func(*fixture, *fleet.Operation) {
		return func(f *fixture, op *fleet.Operation) {
			op.Paused = "bob"
			f.OnEachGoal(func(g *fleet.InstanceGoal) {
				if g.Kind == kind {
					g.Restart = 1
				}
			}, "n2")
		}
	}
	for name, tc := range map[string]struct {
		kind  fleet.OperationKind
		edit  func(*fixture, *fleet.Operation)
		waits bool
	}{
		"at work":               {replace, has(nil), true},
		"it takes nothing down": {fleet.OperationSettings, has(nil), false},
		"members change":        {fleet.OperationReshape, has(nil), false},
		"a sentinel is to go":   {fleet.OperationReshape, ghost(true, ""), true},
		"a replica is to go":    {fleet.OperationReshape, ghost(false, ""), true},
		"it is, and a pause":    {fleet.OperationReshape, ghost(true, "bob"), false},
		"a master moves":        {fleet.OperationFailover, has(nil), true},
		"not begun":             {replace, func(_ *fixture, op *fleet.Operation) { op.Phase = fleet.OperationPending }, false},
		"halted":                {replace, func(_ *fixture, op *fleet.Operation) { op.Halted = true }, false},
		"paused":                {replace, func(_ *fixture, op *fleet.Operation) { op.Paused = "bob" }, false},
		"elsewhere":             {replace, func(_ *fixture, op *fleet.Operation) { op.Groups = []string{"other"} }, false},
		"a server has its turn": {rollout, turn, true},
		"had it, and a pause":   {rollout, func(f *fixture, op *fleet.Operation) { turn(f, op); op.Paused = "bob" }, false},
		"a server is to end":    {rollout, ends(fleet.KindRedis), true},
		"a sentinel is to end":  {rollout, ends(fleet.KindSentinel), true},
		"none has its turn":     {rollout, has(&fleet.Settings{Rolling: &fleet.Rolling{}}), false},
		"the rollout was here":  {rollout, has(&fleet.Settings{}), false},
		"it has not come here":  {rollout, has(nil), false},
	} {
		f := newFixture(t, fleet.Sentinel, 3, 0)
		id := f.ask(fleet.OperationDrain, "n3")
		f.follow("n1")
		other := fleet.Operation{ID: "other", Kind: tc.kind, Phase: fleet.OperationRunning, Groups: []string{assesstest.Group}}
		tc.edit(f, &other)
		f.W.Operations["other"] = other
		if message := f.reports(id); (message == "begun: main: waiting for operation other") != tc.waits || !tc.waits && !strings.HasPrefix(message, "done") {
			t.Errorf("%s: %s", name, message)
		}
	}
}

// TestRefusals checks that a drain is refused if a group would lose its quorum, master or writes.
func TestRefusals(t *testing.T) {
	wants := func(name, replicas string) func(*fixture) {
		return func(f *fixture) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{name: {replicas}} })
		}
	}
	downAfter := func(d time.Duration) func(*fixture) {
		return func(f *fixture) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Monitor.DownAfter = fleet.Duration(d) })
		}
	}
	dead := func(f *fixture) { f.Dead["n3"] = true; f.Report() }
	for name, tc := range map[string]struct {
		nodes   int
		node    string
		edit    func(*fixture)
		message string
	}{
		"a stranger": {3, "n9", func(*fixture) {}, "the fleet has no node n9"},
		"sentinels not yet in the goal": {3, "n1", func(f *fixture) {
			f.OnEachGoal(func(g *fleet.InstanceGoal) {
				if g.Kind == fleet.KindRedis {
					g.Monitor = nil
				}
			})
		}, "main: the group has no sentinels, so no replica can replace the master on n1"},
		"drained already": {3, "n2", func(f *fixture) { f.mark("n2") }, ""},
		"a second of 3":   {3, "n2", func(f *fixture) { f.mark("n2"); f.mark("n3") }, "main: 1 of 3 sentinels would be left, and a failover needs 2 (already drained: n3)"},
		"a second of 5":   {5, "n1", func(f *fixture) { f.mark("n3") }, ""},
		"a high quorum":   {5, "n1", func(f *fixture) { f.mark("n3"); f.quorum(4) }, "main: 3 of 5 sentinels would be left, and a failover needs 4"},
		"a low quorum":    {3, "n2", func(f *fixture) { dead(f); f.quorum(1) }, "main: 1 of 3 sentinels would be left, and a failover needs 2"},
		"it has none":     {3, "n2", func(f *fixture) { dead(f); f.without("n2", fleet.KindSentinel) }, ""},
		"not serving": {3, "n2", func(f *fixture) {
			assesstest.Redis(f.W, "n1").State = fleet.Held
			assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Phase = fleet.PhaseStarting })
		}, "main: the group is not serving yet"},
		"no master":        {5, "n2", func(f *fixture) { assesstest.Redis(f.W, "n1").State = fleet.Held }, "main: the group has no known master"},
		"the last copy":    {3, "n1", func(f *fixture) { f.redis("n2").Link, f.redis("n3").Link = "down", "down" }, "main: no copy of its data would be left"},
		"one more is left": {3, "n1", func(f *fixture) { f.redis("n2").Link = "down" }, ""},
		"the last one that stays": {5, "n2", func(f *fixture) {
			f.mark("n1")
			f.redis("n3").Link, f.redis("n4").Link, f.redis("n5").Link = "down", "down", "down"
		}, "main: no copy of its data would be left (already drained: n1)"},
		"no heir": {3, "n1", func(f *fixture) {
			downAfter(time.Second)(f)
			f.redis("n2").ReplicaPriority, f.redis("n3").ReplicaPriority = 0, 0
		}, "main: no remaining replica can be promoted yet"},
		"down_after 2s":       {3, "n1", downAfter(2 * time.Second), "main: a switchover could lose writes"},
		"down_after 3s":       {3, "n1", downAfter(3 * time.Second), ""},
		"a replica's, 2s":     {3, "n2", downAfter(2 * time.Second), ""},
		"it wants 1 replica":  {3, "n1", wants("min-replicas-to-write", "1"), ""},
		"it wants 2 replicas": {3, "n1", wants("min-replicas-to-write", "2"), "main: the master would refuse writes: 1 replica would be left"},
		"by the old name":     {3, "n2", wants("min-slaves-to-write", "2"), "main: the master would refuse writes"},
		"adopted":             {3, "n2", func(f *fixture) { assesstest.Redis(f.W, "n2").Under = "redis.service" }, "main: the server on n2 was adopted"},
	} {
		f := newFixture(t, fleet.Sentinel, tc.nodes, 0)
		tc.edit(f)
		if got := strings.Join(drain.Refusals(f.W, tc.node, nil), "\n"); (got == "") != (tc.message == "") || !strings.HasPrefix(got, tc.message) {
			t.Errorf("%s: %q, want %q", name, got, tc.message)
		}
	}
	want(t, fmt.Sprint(drain.Refusals(newFixture(t, fleet.Replication, 1, 0).W, "n1", nil)), "[main: no copy of its data would be left]")
	f := newFixture(t, fleet.Replication, 2, 0)
	f.redis("n2").ReplicaPriority = 0
	op := f.W.Operations[f.ask(fleet.OperationDrain, "n1")]
	want(t, fmt.Sprint(op.Refused, f.W.Drained("n1"), " ", op.Outcome), "true false main: the group has no sentinels, so no replica can replace the master on n1; nothing was changed")
	want(t, f.reports(f.ask(fleet.OperationDrain, "n1", "main")), "done: n1 is safe to shut down; skipped: main")
}

// TestUndrain checks that undrain clears the flag immediately, and completes once the node is back
// in service.
func TestUndrain(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 0)
	f.step(f.ask(fleet.OperationDrain, "n3"))
	f.follow("n1")
	id := f.ask(fleet.OperationUndrain, "n3")
	want(t, fmt.Sprint(f.W.Drained("n3"), " ", f.W.Operations["r01"].Outcome), "false operation r02 superseded it: n3 is no longer drained")
	want(t, f.reports(id), "begun: main: the server on n3 is not in sync yet")
	f.redis("n3").ReplicaPriority = 100
	want(t, f.reports(id), "begun: main: waiting up to 10 s for the sentinels to see that n3 is eligible for promotion")
	f.follow("n1")
	assesstest.Redis(f.W, "n1").State = fleet.Held
	want(t, f.reports(id), "begun: main: the group has no known master")
	f.Dead["n3"] = true
	f.follow("n1")
	f.wait(deadline)
	want(t, f.reports(id), `refused: n3 is no longer drained, but has not rejoined its groups after 1m: main: the sentinel on n3 is down or unreachable{"late":true}`)
	for _, node := range []string{"n1", "n2"} { // while n3 is dead
		want(t, f.reports(f.ask(fleet.OperationUndrain, node)), "done: "+node+" is back in service")
	}
	id = f.ask(fleet.OperationUndrain, "n2")
	f.without("n2", fleet.KindRedis)
	assesstest.Redis(f.W, "n1").State = fleet.Held
	f.wait(deadline)
	want(t, f.reports(id), "done: n2 is back in service")
	id = f.ask(fleet.OperationUndrain, "n3")
	f.without("n3", fleet.KindRedis)
	want(t, f.reports(id), "begun: main: the sentinel on n3 is down or unreachable")
	want(t, fmt.Sprint(len(f.Events), " ", f.Events[1].What), "2 n3 is no longer drained")
}

// TestTheLastWordCounts checks that a drain cancels only a running undrain of the same node.
func TestTheLastWordCounts(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 0)
	f.ask(fleet.OperationUndrain, "n3")
	other, first := f.ask(fleet.OperationUndrain, "n2"), f.ask(fleet.OperationDrain, "n3")
	f.W.Operations["x"] = fleet.Operation{ID: "x", Kind: fleet.OperationUndrain, Node: "n3", Phase: fleet.OperationPending}
	second := f.ask(fleet.OperationDrain, "n3")
	var open []string
	for _, op := range operation.Open(f.W) {
		open = append(open, op.ID)
	}
	if !slices.Equal(open, []string{other, first, second, "x"}) {
		t.Errorf("open are %v", open)
	}
	want(t, drain.Kinds().Describe(f.W.Operations[first])+", "+drain.Kinds().Describe(f.W.Operations[other]), "drain of n3, undrain of n2")
}

func TestDrainWaitsForANewAOF(t *testing.T) {
	f := newFixture(t, fleet.Sentinel, 3, 0)
	id := f.ask(fleet.OperationDrain, "n1")
	op := f.W.Operations[id]
	op.Extend = true
	f.W.Operations[id] = op
	f.wait(deadline)
	f.redis("n2").AOFIncomplete, assesstest.Redis(f.W, "n2").AdvancedAt = true, f.Now
	want(t, f.reports(id), "begun: main: the server on n2 has no complete append-only file yet")
	f.wait(deadline)
	if !f.step(id).Refused {
		t.Error("the drain outlasts its deadline without progress")
	}
}
