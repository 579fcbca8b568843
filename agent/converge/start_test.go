package converge

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// situation is the goal of an instance and the facts about it.
type situation struct {
	g  fleet.InstanceGoal
	in Instance
}

// situationOf returns an instance on n1 that has run before and is stopped.
func situationOf(kind fleet.Kind) *situation {
	return &situation{goal(kind, nil).Instances[0], Instance{Identity: group, Memory: Memory{Started: true}}}
}

// running starts the instance's unit.
func (s *situation) running() *situation {
	s.in.Unit = fleet.UnitStatus{State: fleet.UnitActive, Invocation: "i1"}
	return s
}

// downFor sets how long the instance has been down when plan is called.
func (s *situation) downFor(d time.Duration) { s.in.DownSince = time.Unix(1000, 0).Add(-d) }

// plan returns the planned steps and the fence's rule.
func (s *situation) plan() (steps []Step, rule string) {
	out, rule, _ := planOne(fleet.Goal{Instances: []fleet.InstanceGoal{s.g}}, s.in, time.Unix(1000, 0))
	return out.Steps, rule
}

// wantSteps checks the kinds of the planned steps.
func (s *situation) wantSteps(t *testing.T, name string, want ...Kind) {
	t.Helper()
	steps, rule := s.plan()
	if !slices.EqualFunc(steps, want, func(s Step, k Kind) bool { return s.Kind == k }) {
		t.Errorf("%s: got %+v by the rule %q, want %v", name, steps, rule, want)
	}
}

// onlyStep returns the planned step, and ends the test unless there is exactly one.
func (s *situation) onlyStep(t *testing.T, name string) Step {
	t.Helper()
	steps, rule := s.plan()
	if len(steps) != 1 {
		t.Fatalf("%s: got %+v by the rule %q, want one step", name, steps, rule)
	}
	return steps[0]
}

// bootingReplica returns a replica of n2 on n3 whose boot fence runs before its agent. The other nodes are silent.
func bootingReplica() *situation {
	s := situationOf(fleet.KindRedis)
	s.g.Addr, s.in.Disk = addr("n3", 6379), Disk{Follows: addr("n2", 6379), Dataset: fleet.Dataset{Present: true}}
	s.in.Sentinels = []fence.SentinelView{{Node: "n1"}, {Node: "n2"}, votes("n2")[2]}
	s.in.Copies = copies(-1, -1, 5)
	s.in.Copies.Node, s.in.Copies.NoAgent = "n3", true
	return s
}

func TestReplicasWithoutAgentsStartInOrder(t *testing.T) {
	answers := func(offsets ...int64) func(*situation) {
		return func(s *situation) { s.in.Copies.Answers = copies(offsets...).Answers }
	}
	bootsOn := func(node, master string, offsets ...int64) func(*situation) {
		return func(s *situation) {
			answers(offsets...)(s)
			s.g.Addr, s.in.Copies.Node, s.in.Disk.Follows = addr(node, 6379), node, addr(master, 6379)
		}
	}
	for name, tc := range map[string]struct {
		edit  func(*situation)
		waits bool
	}{
		"a replica with an earlier name is down": {func(*situation) {}, true},
		"the wait is nearly over":                {func(s *situation) { s.downFor(replicaWait - 1) }, true},
		"the wait is over":                       {func(s *situation) { s.downFor(replicaWait) }, false},
		"that replica has started":               {answers(5, -1, 5), false},
		"the master's agent responds":            {answers(-1, 5, 5), false},
		"the master's sentinel responds":         {func(s *situation) { s.in.Sentinels[1] = votes("n2")[1] }, false},
		"its own name is the first":              {bootsOn("n1", "n2", 5, -1, -1), false},
		"only the master has an earlier name":    {bootsOn("n2", "n1", -1, 5, -1), false},
		"its agent is running":                   {func(s *situation) { s.in.Copies.NoAgent = false }, false},
		"the group is synchronous":               {func(s *situation) { s.g.Synchronous = 1 }, false},
	} {
		s := bootingReplica()
		tc.edit(s)
		if steps, rule := s.plan(); (rule == "await-peer") != tc.waits || (len(steps) == 0) != tc.waits {
			t.Errorf("%s: got %+v by the rule %q", name, steps, rule)
		}
	}
}

// TestBootFenceMakesTheNewestCopyEligible checks that a group can fail over while no agent is running.
func TestBootFenceMakesTheNewestCopyEligible(t *testing.T) {
	peer, same := addr("n1", 6379), func(*situation) {}
	elected := func(s *situation) { s.in.Servers[0].Priority = electedPriority }
	withAgent := func(s *situation) { s.in.Copies.NoAgent = false }
	for name, tc := range map[string]struct {
		// peerOffset is that of the running, ineligible replica on n1. The starting replica has offset 5.
		peerOffset int64
		edit       func(*situation)
		kind       Kind
		priority   int
	}{
		"its own copy is newer":          {4, same, StartRedis, electedPriority},
		"but its node is drained":        {4, func(s *situation) { s.g.Drained = true }, StartRedis, 0},
		"but its agent can elect it":     {4, withAgent, StartRedis, 0},
		"the other copy is newer":        {6, same, Promote, electedPriority},
		"and is eligible already":        {6, elected, StartRedis, 0},
		"and the local agent is running": {6, withAgent, StartRedis, 0},
	} {
		s := bootingReplica()
		s.in.Copies.Answers = copies(tc.peerOffset, -1, 5).Answers
		s.in.Servers = []fence.ServerView{{Addr: peer, Answered: true, Role: fleet.RoleReplica, Keys: 1}}
		tc.edit(s)
		got := s.onlyStep(t, name)
		if got.Kind != tc.kind || got.Priority != tc.priority || (got.Master == peer) != (tc.kind == Promote) {
			t.Errorf("%s: got %+v, want %s with priority %d", name, got, tc.kind, tc.priority)
		}
	}
}

// returningReplica returns a stopped replica with data, whose master on n2 is serving.
func returningReplica() *situation {
	s := situationOf(fleet.KindRedis)
	s.in.Memory.ReplID, s.in.Disk = "L1", Disk{Follows: addr("n2", 6379), Dataset: fleet.Dataset{Present: true}}
	s.in.Sentinels, s.in.Copies = votes("n2"), copies(5, 5, 5)
	s.in.Servers = []fence.ServerView{
		{Addr: addr("n2", 6379), Answered: true, Role: fleet.RoleMaster, ReplID: "L1", Keys: 1},
	}
	return s
}

func TestOnlyAMasterWithKeysProvidesData(t *testing.T) {
	for keys, want := range map[int64]bool{0: false, 1: true} {
		s := returningReplica()
		s.in.Servers[0].Keys = keys
		if got := s.onlyStep(t, "a replica"); got.Synced != want {
			t.Errorf("the master has %d keys: got %+v", keys, got)
		}
	}
}

// TestWhichFilesAreHeldForTheSync checks that a replica keeps its files until its sync shows whether they are needed.
// While a group forms, that applies only to files with a recorded position.
func TestWhichFilesAreHeldForTheSync(t *testing.T) {
	for name, tc := range map[string]struct{ forming, unranked, want bool }{
		"a recorded position":                {want: true},
		"data without a term":                {unranked: true, want: true},
		"a recorded position, while forming": {forming: true, want: true},
		"data without a term, while forming": {forming: true, unranked: true},
	} {
		s := returningReplica()
		if tc.forming {
			seeded("n2", false)(&s.g)
		}
		if tc.unranked {
			s.in.Copies.Answers[0].Position = newest.Position{}
		}
		if got := s.onlyStep(t, name); (got.Hold != nil) != tc.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// TestAStartingReplicaStoresItsAnswer checks the answer that other boot fences read while no agent is running.
func TestAStartingReplicaStoresItsAnswer(t *testing.T) {
	asMaster := func(s *situation) { s.in.Sentinels, s.in.Servers, s.in.Disk.Follows = votes("n1"), nil, fleet.Addr{} }
	for name, tc := range map[string]struct {
		edit                func(*situation)
		stored, unavailable bool
	}{
		"a replica":                 {func(*situation) {}, true, false},
		"on a drained node":         {func(s *situation) { s.g.Drained = true }, true, true},
		"in a group without copies": {func(s *situation) { s.in.Copies = fence.Copies{} }, false, false},
		"a master":                  {asMaster, false, false},
	} {
		s := returningReplica()
		tc.edit(s)
		got, stored := newest.ParseStored(s.onlyStep(t, name).Answer)
		if stored != tc.stored || got.Unavailable != tc.unavailable || stored && (got.Node != "n1" || got.Offset != 5) {
			t.Errorf("%s: stored is %t, with %+v", name, stored, got)
		}
	}
}

// emptiedMaster returns a stopped master without files. The sentinels still name it, and no other node has answered.
func emptiedMaster() *situation {
	s := situationOf(fleet.KindRedis)
	s.in.Memory.HadData, s.in.Sentinels, s.in.Copies = true, votes("n1"), copies(-1, -1, -1)
	s.in.Copies.Answers = []newest.Answer{{Node: "n1", Master: true, Counts: true}}
	s.in.Servers = []fence.ServerView{{Addr: addr("n2", 6379)}, {Addr: addr("n3", 6379)}}
	return s
}

func withoutPersistence(s *situation) {
	s.g.Config = fleet.Directives{"appendonly": {"no"}, "save": {""}}
}

// TestAnEmptyCacheWaitsForItsReplicas checks that a cache gives up silent servers automatically, but the keys of a
// running server only if an operator says so.
func TestAnEmptyCacheWaitsForItsReplicas(t *testing.T) {
	for name, tc := range map[string]struct {
		waited         time.Duration
		keys, override bool
		want           []Kind
	}{
		"the replicas are silent":   {waited: cacheWait - 1},
		"and stay silent":           {waited: cacheWait, want: []Kind{StartRedis}},
		"a replica has keys":        {waited: cacheWait, keys: true},
		"an operator gives them up": {waited: cacheWait, keys: true, override: true, want: []Kind{StartRedis}},
	} {
		s := emptiedMaster()
		withoutPersistence(s)
		s.downFor(tc.waited)
		if tc.keys {
			s.in.Servers[0] = fence.ServerView{Addr: addr("n2", 6379), Answered: true, Role: fleet.RoleReplica, Keys: 1}
		}
		if tc.override {
			s.in.Memory.Override = Override{Rule: fence.RuleAwaitNewest, At: time.Unix(1000, 0).UnixMilli()}
		}
		s.wantSteps(t, name, tc.want...)
	}
}

// TestAnEmptyStartNeverGivesUpKnownData checks that a goal's permission to start empty applies only while no node is
// known to have data.
func TestAnEmptyStartNeverGivesUpKnownData(t *testing.T) {
	blank := func(s *situation) { s.in.Copies.Answers[0].Blank = true }
	peerHasData := func(s *situation) {
		blank(s)
		s.in.Copies.Answers = append(s.in.Copies.Answers, copies(-1, 5).Answers...)
		s.in.Copies.Answers[1].Running = false
	}
	ownFiles := func(s *situation) {
		s.in.Disk.Dataset.Present, s.in.Copies.Answers = true, copies(5).Answers
	}
	cache := func(s *situation) {
		withoutPersistence(s)
		s.in.Copies.Answers = append(s.in.Copies.Answers, newest.Answer{Node: "n2", Counts: true})
	}
	for name, tc := range map[string]struct {
		edit func(*situation)
		// held is the rule that applies without the permission, and lifted is set if the server starts with it.
		held   string
		lifted bool
	}{
		"no node has files":          {blank, fence.RuleNoData, true},
		"another node has data":      {peerHasData, "no-empty-master", false},
		"its own files are back":     {ownFiles, fence.RuleAwaitNewest, false},
		"the group never uses files": {cache, "no-empty-master", true},
	} {
		s := emptiedMaster()
		tc.edit(s)
		if steps, rule := s.plan(); len(steps) > 0 || rule != tc.held {
			t.Errorf("%s: got %+v by the rule %q, want the rule %q", name, steps, rule, tc.held)
		}
		s.g.StartEmpty = &fleet.EmptyStart{Master: s.g.Addr}
		if steps, rule := s.plan(); (len(steps) == 1) != tc.lifted || (rule != tc.held) != tc.lifted {
			t.Errorf("%s, with the permission: got %+v by the rule %q", name, steps, rule)
		}
	}
}
