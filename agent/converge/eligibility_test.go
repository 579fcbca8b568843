package converge

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// copies returns what n1 knows if the replicas on n1, n2 and n3 answer with these offsets. A negative offset is no answer.
func copies(offsets ...int64) fence.Copies {
	nodes := []string{"n1", "n2", "n3"}
	c := fence.Copies{Node: "n1", Case: newest.Case{Voters: nodes, Servers: nodes}}
	for i, offset := range offsets {
		c.Members = append(c.Members, fleet.Member{Node: nodes[i], Addr: addr(nodes[i], 6379)})
		if p := (newest.Position{Term: newest.Term{Count: 2}, ReplID: "L1", Offset: offset, Written: offset}); offset >= 0 {
			c.Answers = append(c.Answers, newest.Answer{Node: nodes[i], Position: p, Data: true, Running: true, Counts: true})
		}
	}
	return c
}

func TestPlanEligibility(t *testing.T) {
	type edit = func(*fleet.InstanceGoal, *Instance)
	var (
		eligible = func(_ *fleet.InstanceGoal, in *Instance) {
			in.Memory.RaisePriority, in.Redis.Priority, in.Redis.LinkDownFor, in.Copies.Answers[0].Eligible = false, 100, time.Second, true
		}
		oldLink = func(_ *fleet.InstanceGoal, in *Instance) {
			in.Redis.LinkDownFor, in.Copies.Answers[0].Eligible = 46*time.Second, false
		}
		elected    = func(_ *fleet.InstanceGoal, in *Instance) { in.Redis.Priority = electedPriority }
		drained    = func(g *fleet.InstanceGoal, _ *Instance) { g.Drained = true }
		stopping   = func(_ *fleet.InstanceGoal, in *Instance) { in.Unit.Stopping = true }
		skipped    = func(_ *fleet.InstanceGoal, in *Instance) { in.Redis.Skipped = true }
		caughtUp   = func(_ *fleet.InstanceGoal, in *Instance) { in.Redis.LinkUp, in.Redis.CaughtUp = true, true }
		promoted   = func(_ *fleet.InstanceGoal, in *Instance) { in.Redis.Role = fleet.RoleMaster }
		forced     = func(_ *fleet.InstanceGoal, in *Instance) { in.Copies.Forced = true }
		masterBack = func(_ *fleet.InstanceGoal, in *Instance) {
			in.Copies.Answers[1].Master, in.Copies.Answers[1].Running = true, false
		}
		outlived = func(_ *fleet.InstanceGoal, in *Instance) { in.Copies.Answers[0].Outlived = "n2" }
		diverged = func(_ *fleet.InstanceGoal, in *Instance) {
			in.Copies.Answers[1].Term.Epoch, in.Copies.Answers[1].ReplID = 1, "L2"
		}
		forming = func(g *fleet.InstanceGoal, in *Instance) {
			seeded("n2", true)(g)
			in.Redis.LinkDownFor, in.Copies.Answers[0].Eligible = -1, false
		}
	)
	// Without edits, n1 is a replica that has restarted and not synced since.
	for name, tc := range map[string]struct {
		copies fence.Copies
		edits  []edit
		want   string
	}{
		"it has the newest copy":              {copies(5, -1, 4), nil, "elect 50"},
		"it has an equal copy":                {copies(5, -1, 5), nil, "elect 50"},
		"it is behind":                        {copies(5, -1, 6), nil, ""},
		"no other node answers":               {copies(5, -1, -1), nil, ""},
		"an operator continues without them":  {copies(5, -1, -1), []edit{forced}, "elect 50"},
		"nothing was compared":                {fence.Copies{}, nil, ""},
		"the master can resume":               {copies(5, 5, 5), []edit{masterBack}, ""},
		"the master's files are older":        {copies(5, 4, 5), []edit{masterBack}, "elect 50"},
		"it was stopped before the master":    {copies(5, -1, 4), []edit{outlived}, ""},
		"it is stopping":                      {copies(5, -1, 4), []edit{stopping}, ""},
		"it has skipped a write":              {copies(5, -1, 4), []edit{skipped}, ""},
		"it is elected already":               {copies(5, -1, 4), []edit{elected}, ""},
		"elected, and a newer copy appears":   {copies(5, 6, 4), []edit{elected}, "lower-priority 0"},
		"elected, and the majority is lost":   {copies(5, -1, -1), []edit{elected}, "lower-priority 0"},
		"drained, with the only newest copy":  {copies(5, 4, 4), []edit{drained}, "elect 50"},
		"drained, and another copy is equal":  {copies(5, 4, 5), []edit{drained}, ""},
		"drained, and a node is absent":       {copies(5, -1, 4), []edit{drained}, ""},
		"eligible, and no agent answers":      {copies(5, -1, -1), []edit{eligible}, ""},
		"eligible, but behind":                {copies(5, -1, 6), []edit{eligible}, "lower-priority 0"},
		"eligible, but of an earlier term":    {copies(9, 5, -1), []edit{eligible, diverged}, "lower-priority 0"},
		"its link is too old for Sentinel":    {copies(5, -1, 4), []edit{eligible, oldLink}, "elect 50 n2"},
		"it has not synced in a new group":    {copies(5, 6, -1), []edit{eligible, forming}, ""},
		"and the stopped master has keys":     {copies(5, 6, -1), []edit{eligible, forming, masterBack}, "lower-priority 0"},
		"it has caught up":                    {fence.Copies{}, []edit{caughtUp}, "raise-priority 0"},
		"its link is up, but it is behind":    {copies(5, 6, -1), []edit{caughtUp}, ""},
		"it has caught up, but is stopping":   {fence.Copies{}, []edit{caughtUp, stopping}, ""},
		"it was promoted before it caught up": {fence.Copies{}, []edit{promoted}, "raise-priority 0"},
	} {
		g := &goal(fleet.KindRedis, nil).Instances[0]
		in := Instance{Memory: Memory{RaisePriority: true}, Copies: tc.copies,
			Redis: &Redis{Role: fleet.RoleReplica, Master: addr("n2", 6379), LinkDownFor: -1}}
		for _, e := range tc.edits {
			e(g, &in)
		}
		got := ""
		for _, s := range planEligibility(g, in, Facts{}) {
			got += strings.TrimSpace(fmt.Sprint(s.Kind, " ", s.Priority, " ", s.Master.Host))
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestEligibleNeedsAPriorityAndARecentLink(t *testing.T) {
	g := &goal(fleet.KindRedis, nil).Instances[0]
	limit := 9 * g.Monitor.DownAfter.Std() // one period short of Sentinel's own limit
	for name, tc := range map[string]struct {
		memory      Memory
		priority    int
		linkDownFor time.Duration
		want        bool
	}{
		"it is in sync":                      {Memory{}, 100, 0, true},
		"it has priority 0":                  {Memory{}, 0, 0, false},
		"it has yet to catch up":             {Memory{RaisePriority: true}, 100, 0, false},
		"it has not synced since it started": {Memory{}, 100, -time.Second, false},
		"its link is as old as the limit":    {Memory{}, 100, limit, true},
		"its link is older than the limit":   {Memory{}, 100, limit + time.Second, false},
	} {
		if got := Eligible(g, tc.memory, tc.priority, tc.linkDownFor); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

// eligibilityScene is the input of planEligibility for the replica on n1, which follows n2.
type eligibilityScene struct {
	Instance
	goal *fleet.InstanceGoal
	now  time.Time
}

// replicaScene returns a promotable replica whose link to its master went down a second ago.
func replicaScene(c fence.Copies) *eligibilityScene {
	r := &Redis{Role: fleet.RoleReplica, Master: addr("n2", 6379), Priority: 100, LinkDownFor: time.Second}
	g := &goal(fleet.KindRedis, nil).Instances[0]
	return &eligibilityScene{Instance{Redis: r, Copies: c}, g, time.Unix(1000, 0)}
}

// restartedInShardScene returns a replica that has not synced since its restart, in a shard of n1, n2 and n3.
func restartedInShardScene(c fence.Copies, n2 nodesconf.Node) *eligibilityScene {
	s := replicaScene(c)
	shard := fleet.Shard{Number: 1}
	for _, m := range s.goal.Servers {
		shard.Members = append(shard.Members, fleet.ShardMember{Node: m.Node, ID: m.Node, Host: m.Node, Port: 6379})
	}
	s.goal.Topology, s.goal.Monitor, s.goal.Sentinels = fleet.Cluster, nil, nil
	s.goal.Cluster = &fleet.ClusterGoal{ID: "n1", Layout: fleet.Layout{Shards: []fleet.Shard{shard}}}
	s.goal.Cluster.Cluster.NodeTimeout = fleet.DefaultNodeTimeout
	s.Cluster = &Cluster{View: nodesconf.View{Myself: "n1", Nodes: []nodesconf.Node{
		{ID: "n1", Replica: true, Follows: "n2"}, n2, {ID: "n3", Replica: true, Follows: "n2"},
	}}}
	s.Memory.RaisePriority, s.Redis.LinkDownFor = true, -time.Second
	return s
}

func (s *eligibilityScene) steps() []Step {
	return planEligibility(s.goal, s.Instance, Facts{Now: s.now})
}

// eligibilityCases maps a name to a change of the scene and the steps that are then expected.
type eligibilityCases map[string]struct {
	edit func(*eligibilityScene)
	want string
}

func (cases eligibilityCases) run(t *testing.T, base func() *eligibilityScene) {
	t.Helper()
	for name, tc := range cases {
		s := base()
		if tc.edit != nil {
			tc.edit(s)
		}
		var words []string
		for _, step := range s.steps() {
			words = append(words, string(step.Kind))
			if step.Master != (fleet.Addr{}) {
				words = append(words, "replacing", step.Master.Host)
			}
			if step.Takeover {
				words = append(words, "by takeover")
			}
			if step.Elections {
				words = append(words, "with elections")
			}
		}
		if got := strings.Join(words, " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestPriorityOfAReplicaThatLostItsMaster(t *testing.T) {
	type scene = eligibilityScene
	eligibilityCases{
		"it has the newest copy": {nil, ""},
		"it is behind":           {func(s *scene) { s.Copies = copies(5, -1, 6) }, "lower-priority"},
		"it is behind in a new group, and was in sync a moment ago": {func(s *scene) {
			seeded("n2", true)(s.goal)
			s.Copies, s.Redis.LinkDownFor = copies(5, -1, 6), 0
		}, "lower-priority"},
		"its link is too old": {func(s *scene) { s.Redis.LinkDownFor = time.Hour }, "elect replacing n2"},
		"its link is too old, but an operator has set priority 0": {func(s *scene) {
			s.Redis.LinkDownFor, s.Redis.Priority = time.Hour, 0
		}, ""},
		"it was elected despite a skipped write, because no other copy is as recent": {func(s *scene) {
			s.Redis.Skipped, s.Copies.Answers[0].Skipped = true, true
			s.Memory.RaisePriority, s.Redis.Priority = true, electedPriority
		}, ""},
	}.run(t, func() *scene { return replicaScene(copies(5, -1, 4)) })
}

// The cluster never elects a replica that has not synced since its start, so the agent has to request the election.
func TestRestartedReplicaOfAFailedShardMaster(t *testing.T) {
	type scene = eligibilityScene
	const promotableOnly, election = "elect", "elect replacing n2"
	eligibilityCases{
		"it has the newest copy":        {nil, election},
		"the master has not failed":     {func(s *scene) { s.Cluster.View.Nodes[1].Failed = false }, promotableOnly},
		"the master's node answers":     {func(s *scene) { s.Copies = copies(5, 4, 4) }, promotableOnly},
		"an election is in progress":    {func(s *scene) { s.Cluster.Asked = s.now }, promotableOnly},
		"the last election timed out":   {func(s *scene) { s.Cluster.Asked = s.now.Add(-promoteInterval) }, election},
		"it is behind, but unelectable": {func(s *scene) { s.Copies = copies(5, -1, 6) }, ""},
		"it is behind, and has synced since its start": {func(s *scene) {
			s.Copies, s.Redis.LinkDownFor = copies(5, -1, 6), time.Second
		}, "lower-priority with elections"},
	}.run(t, func() *scene {
		return restartedInShardScene(copies(5, -1, 4), nodesconf.Node{ID: "n2", Failed: true, Slots: fleet.AllSlots()})
	})
}

func TestNewestCopyTakesOverAShardOfReplicas(t *testing.T) {
	type scene = eligibilityScene
	const takeover = "elect replacing n2 by takeover"
	eligibilityCases{
		"it has the newest copy":          {nil, takeover},
		"another copy is newer":           {func(s *scene) { s.Copies = copies(5, 4, 6) }, ""},
		"it is the first of equal copies": {func(s *scene) { s.Copies = copies(5, 5, 5) }, takeover},
		"an equal copy comes first in the goal": {func(s *scene) {
			s.Copies = copies(5, 5, 5)
			slices.Reverse(s.Copies.Members)
		}, ""},
		"a node has not answered":        {func(s *scene) { s.Copies = copies(5, 4, -1) }, ""},
		"a server is stopped":            {func(s *scene) { s.Copies.Answers[2].Running = false }, ""},
		"a node reports a master":        {func(s *scene) { s.Copies.Answers[2].Master = true }, ""},
		"the cluster reports a master":   {func(s *scene) { s.Cluster.View.Nodes[2] = nodesconf.Node{ID: "n3"} }, ""},
		"its link is up":                 {func(s *scene) { s.Redis.LinkUp, s.Redis.LinkDownFor = true, 0 }, ""},
		"a takeover was just requested":  {func(s *scene) { s.Cluster.Asked = s.now }, ""},
		"the last request has timed out": {func(s *scene) { s.Cluster.Asked = s.now.Add(-promoteInterval) }, takeover},
	}.run(t, func() *scene {
		s := restartedInShardScene(copies(5, 4, 4), nodesconf.Node{ID: "n2", Replica: true, Follows: "n1"})
		s.Redis.Priority = electedPriority // it is already promotable, so only the takeover is left to plan
		return s
	})
}

// A replica stays barred until the last cause is gone. A skipped write is reported first, and a drain last.
func TestReasonForBarringAReplica(t *testing.T) {
	s := replicaScene(copies(5, -1, 6))
	seeded("n2", true)(s.goal)
	s.Redis.Skipped, s.Redis.AwaitsModules, s.goal.Seed.Written, s.goal.Drained = true, true, true, true
	for _, cause := range []struct {
		reason string
		remove func()
	}{
		{"skipped a write", func() { s.Redis.Skipped = false }},
		{"lacks a new module", func() { s.Redis.AwaitsModules = false }},
		{"may be newer", func() { s.Copies = fence.Copies{} }},
		{"it is empty", func() { s.Memory.HadData = true }},
		{"drained", func() { s.goal.Drained = false }},
	} {
		got := s.steps()
		if len(got) != 1 || got[0].Kind != LowerPriority || !strings.Contains(got[0].Reason, cause.reason) {
			t.Errorf("got %+v, want a lower priority with %q in the reason", got, cause.reason)
		}
		cause.remove()
	}
	if got := s.steps(); len(got) != 0 {
		t.Errorf("with every cause removed: got %+v, want no step", got)
	}
}
