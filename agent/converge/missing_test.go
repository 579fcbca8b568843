package converge

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// unmountedScene is a group that has served, as n1 sees it when all servers are stopped and all directories are empty.
type unmountedScene struct {
	Instance
	goal *fleet.InstanceGoal
}

func newUnmountedScene(topology fleet.Topology) *unmountedScene {
	s := &unmountedScene{goal: &goal(fleet.KindRedis, nil).Instances[0]}
	switch topology {
	case fleet.Cluster:
		s.goal = &memberGoalOf().Instances[0]
	case fleet.Replication:
		s.goal.Topology, s.goal.Monitor, s.goal.Sentinels = topology, nil, nil
	}
	for _, m := range s.goal.Servers[1:] {
		s.Servers = append(s.Servers, fence.ServerView{Addr: m.Addr})
	}
	if topology == fleet.Replication { // it records no positions
		return s
	}
	s.Copies.Node, s.Copies.Members = "n1", s.goal.Servers
	for _, m := range s.goal.Servers {
		s.Copies.Voters, s.Copies.Servers = append(s.Copies.Voters, m.Node), append(s.Copies.Servers, m.Node)
		s.Copies.Answers = append(s.Copies.Answers, newest.Answer{Node: m.Node, Blank: true})
	}
	return s
}

func TestFilesAreExpectedOnceAPersistentGroupHasServed(t *testing.T) {
	for name, tc := range map[string]struct {
		config fleet.Directives
		seed   *fleet.Seed
		want   bool
	}{
		"the default settings": {nil, nil, true},
		"only the AOF":         {fleet.Directives{"save": {""}}, nil, true},
		"only snapshots":       {fleet.Directives{"appendonly": {"no"}}, nil, true},
		"no persistence":       {fleet.Directives{"appendonly": {"no"}, "save": {""}}, nil, false},
		"the group is forming": {nil, &fleet.Seed{}, false},
	} {
		if got := ExpectsFiles(&fleet.InstanceGoal{Config: tc.config, Seed: tc.seed}); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

func TestDataIsMissingUntilSomeNodeHasACopy(t *testing.T) {
	type scene = unmountedScene
	n2Reports := func(a newest.Answer) func(*scene) {
		a.Node = "n2"
		return func(s *scene) { s.Copies.Answers[1] = a }
	}
	n2Responds := func(role fleet.Role, keys int64, linkDownFor time.Duration) func(*scene) {
		return func(s *scene) {
			v := &s.Servers[0]
			v.Answered, v.Role, v.Keys, v.LinkDownFor = true, role, keys, linkDownFor
		}
	}
	const never = -time.Second
	for name, tc := range map[string]struct {
		edit func(*scene)
		want bool
	}{
		"every directory is empty":  {func(*scene) {}, true},
		"the group is forming":      {func(s *scene) { s.goal.Seed = &fleet.Seed{} }, false},
		"it has a data file":        {func(s *scene) { s.Disk.Bytes = 88 }, false},
		"it has an AOF of no bytes": {func(s *scene) { s.Disk.Files.AOF.Seq = 1 }, false},
		"it has a position record":  {func(s *scene) { s.Copies.Answers[0].Blank = false }, false},

		"n2 has a stopped copy":                  {n2Reports(newest.Answer{Data: true}), false},
		"n2 reported a server that is now down":  {n2Reports(newest.Answer{Data: true, Running: true}), true},
		"n2 reported a copy that does not start": {n2Reports(newest.Answer{Data: true, Unavailable: true}), true},
		"n2 has a position record, and its server responds": {func(s *scene) {
			n2Reports(newest.Answer{Running: true})(s)
			n2Responds(fleet.RoleReplica, 0, never)(s)
		}, false},

		"n2 runs an empty replica that never synced": {n2Responds(fleet.RoleReplica, 0, never), true},
		"n2 runs a replica with a key":               {n2Responds(fleet.RoleReplica, 1, never), false},
		"n2 runs an empty replica that is in sync":   {n2Responds(fleet.RoleReplica, 0, 0), false},
		"n2 runs an empty master":                    {n2Responds(fleet.RoleMaster, 0, never), false},
	} {
		for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Cluster} {
			s := newUnmountedScene(topology)
			tc.edit(s)
			if got := dataIsMissing(s.goal, s.Instance); got != tc.want {
				t.Errorf("%v, %s: got %t, want %t", topology, name, got, tc.want)
			}
		}
	}
}

// Without position records, only redis.conf tells a server that never saved from one whose volume is not mounted.
func TestDataIsMissingInAGroupWithoutPositions(t *testing.T) {
	type scene = unmountedScene
	snapshotsOnly := fleet.Directives{"appendonly": {"no"}}
	for name, tc := range map[string]struct {
		edit func(*scene)
		want bool
	}{
		"its AOF is gone":             {func(*scene) {}, true},
		"another server responds":     {func(s *scene) { s.Servers[0].Answered = true }, false},
		"its AOF was not written yet": {func(s *scene) { s.Memory.AOFWasOff = true }, false},
		"no snapshot was due yet":     {func(s *scene) { s.goal.Config = snapshotsOnly }, false},
		"redis.conf is gone too":      {func(s *scene) { s.goal.Config, s.Disk.NoRole = snapshotsOnly, true }, true},
	} {
		s := newUnmountedScene(fleet.Replication)
		tc.edit(s)
		if got := dataIsMissing(s.goal, s.Instance); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

func TestMissingDataBlocksAStartThatWouldServe(t *testing.T) {
	asMaster := fence.Start("resume", fleet.Addr{}, "")
	asReplica := fence.Start("follow", addr("n2", 6379), "")
	withoutSlots := fence.Start(cluster.RuleNoSlots, fleet.Addr{}, "")
	waiting := fence.Hold(fence.RuleNoMajority, "")
	for name, tc := range map[string]struct {
		topology fleet.Topology
		decision fence.Decision
		blocked  bool
	}{
		"a master":                    {fleet.Sentinel, asMaster, true},
		"a replica":                   {fleet.Sentinel, asReplica, true},
		"a server that already waits": {fleet.Sentinel, waiting, true},
		"a master without sentinels":  {fleet.Replication, asMaster, true},
		"a shard's master":            {fleet.Cluster, asMaster, true},
		"a shard's replica":           {fleet.Cluster, asReplica, false},
		"a master without slots":      {fleet.Cluster, withoutSlots, false},
	} {
		s := newUnmountedScene(tc.topology)
		got := holdIfDataIsMissing(s.goal, s.Instance, tc.decision)
		switch mentionsShard := strings.Contains(got.Reason, "give up the shard and all of its keys"); {
		case !tc.blocked:
			if !got.Start || got.Rule != tc.decision.Rule {
				t.Errorf("%s: got %+v, want the decision unchanged", name, got)
			}
		case got.Start || got.Rule != fence.RuleNoData:
			t.Errorf("%s: got %+v, want it blocked by %s", name, got, fence.RuleNoData)
		case mentionsShard != (tc.topology == fleet.Cluster):
			t.Errorf("%s: got %q, want the shard mentioned only in a cluster", name, got.Reason)
		}
	}
}

// The goal's choice of master applies only if neither the sentinels nor the cluster can choose one.
func TestWhoLeadsAGroupThatStartsEmpty(t *testing.T) {
	waiting := fence.Hold(fence.RuleNoMajority, "")
	for name, tc := range map[string]struct {
		topology fleet.Topology
		master   string
		start    bool
		rule     string
	}{
		"the sentinels decide":   {fleet.Sentinel, "n1", false, waiting.Rule},
		"the cluster decides":    {fleet.Cluster, "n1", false, waiting.Rule},
		"the goal names it":      {fleet.Replication, "n1", true, fence.RuleForced},
		"the goal names another": {fleet.Replication, "n2", false, "await-master"},
	} {
		s := newUnmountedScene(tc.topology)
		s.goal.StartEmpty = &fleet.EmptyStart{Master: addr(tc.master, 6379)}
		got := holdIfDataIsMissing(s.goal, s.Instance, waiting)
		if got.Start != tc.start || got.Rule != tc.rule || got.Follow != (fleet.Addr{}) {
			t.Errorf("%s: got %+v, want start %t by rule %s, with no master to follow", name, got, tc.start, tc.rule)
		}
	}
}

func TestCodeOfAServerThatAwaitsItsData(t *testing.T) {
	now := time.Unix(1000, 0)
	forced := func(rule string, ago time.Duration) Memory {
		return Memory{HadData: true, Override: Override{Rule: rule, At: now.Add(-ago).UnixMilli()}}
	}
	for name, tc := range map[string]struct {
		memory Memory
		want   fleet.Code
	}{
		"no keys are remembered":          {Memory{}, fleet.CodeDataMissing},
		"it had keys":                     {Memory{HadData: true}, fleet.CodeDataLost},
		"an operator gives up the keys":   {forced(fence.RuleNoData, time.Second), fleet.CodeStartEmpty},
		"that request has expired":        {forced(fence.RuleNoData, OverrideFor), fleet.CodeDataLost},
		"an operator forces another rule": {forced(fence.RuleNoMajority, time.Second), fleet.CodeDataLost},
	} {
		if got := missingDataCode(tc.memory, now); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
