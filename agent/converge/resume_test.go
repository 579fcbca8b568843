package converge

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// stoppedAsPlanned returns a replica of n3 with a final snapshot.
func stoppedAsPlanned() Instance {
	in := chained()
	in.Redis, in.Unit.State = nil, fleet.UnitInactive
	in.Memory.Final = FinalState{ReplID: "L1", Offset: 500, AOFSize: 90, AOFCreated: 7}
	in.Disk.Files = newest.Files{ReplID: "L1", Offset: 500, AOF: newest.AOF{Created: 7, Seq: 2, Size: 90}}
	in.Servers[1].ReplID, in.Servers[1].BacklogStart, in.Servers[1].Keys = "L1", 501, 1
	return in
}

func TestStartFromTheFinalSnapshot(t *testing.T) {
	now := time.Unix(1000, 0)
	promotedAt := func(offset int64) func(*Instance) {
		return func(in *Instance) { m := &in.Servers[1]; m.ReplID, m.ReplID2, m.SecondOffset = "L2", "L1", offset+1 }
	}
	for name, tc := range map[string]struct {
		edit func(*Instance)
		want string
	}{
		"after a planned stop":       {func(*Instance) {}, "snapshot"},
		"no stop was recorded":       {func(in *Instance) { in.Memory.Final = FinalState{} }, "aof"},
		"an earlier snapshot":        {func(in *Instance) { in.Disk.Files.Offset-- }, "aof"},
		"a later snapshot":           {func(in *Instance) { in.Disk.Files.Offset++ }, "aof"},
		"another history":            {func(in *Instance) { in.Disk.Files.ReplID = "L0" }, "aof"},
		"the AOF has grown":          {func(in *Instance) { in.Disk.Files.AOF.Size++ }, "aof"},
		"the AOF was rewritten":      {func(in *Instance) { in.Disk.Files.AOF.Created++ }, "aof"},
		"it has skipped a write":     {func(in *Instance) { in.Memory.Skips.Lacking = true }, "aof"},
		"the backlog has passed it":  {func(in *Instance) { in.Servers[1].BacklogStart++ }, "aof"},
		"the master is down":         {func(in *Instance) { in.Servers[1] = fence.ServerView{Addr: in.Servers[1].Addr} }, "aof"},
		"the master is loading":      {func(in *Instance) { in.Servers[1].Loading = true }, "aof"},
		"the master is stopping":     {func(in *Instance) { in.Servers[1].Ending = true }, "aof"},
		"the master has restarted":   {func(in *Instance) { in.Servers[1].ReplID, in.Servers[1].SecondOffset = "L2", 900 }, "aof"},
		"a successor has its writes": {promotedAt(500), "snapshot"},
		"a successor lacks one":      {promotedAt(499), "aof"},
		"its agent is starting":      {func(in *Instance) { in.NoAgent, in.DownSince = true, now }, "await-agent"},
		"its agent stays down":       {func(in *Instance) { in.NoAgent, in.DownSince = true, now.Add(-agentWait) }, "aof"},
	} {
		for generation := range 2 {
			in := stoppedAsPlanned()
			tc.edit(&in)
			out, got, _ := planOne(goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Synchronous = generation }), in, now)
			if len(out.Steps) > 0 {
				got = map[bool]string{true: "snapshot", false: "aof"}[out.Steps[0].Resume]
			}
			if got != tc.want {
				t.Errorf("%s, synchronous %d: got %s, want %s", name, generation, got, tc.want)
			}
		}
	}
}

func TestStartLoadsTheSnapshotThatGaveThePosition(t *testing.T) {
	for _, want := range []bool{false, true} {
		in := stoppedAsPlanned()
		in.Memory.Final = FinalState{}
		in.Copies.Node, in.Copies.Answers = "n1", []newest.Answer{{Node: "n1", FromSnapshot: want}}
		out, _, _ := planOne(goal(fleet.KindRedis, nil), in, time.Time{})
		if s := out.Steps[0]; s.SnapshotFirst != want || s.AOFWasOff != want {
			t.Errorf("position from the snapshot: %t; the step is %+v", want, s)
		}
	}
}

func TestCorruptFilesNeedAMasterWithData(t *testing.T) {
	for keys := range int64(2) {
		in := stoppedAsPlanned()
		in.Memory.Corrupt, in.Servers[1].Keys = true, keys
		out, _, _ := planOne(goal(fleet.KindRedis, nil), in, time.Time{})
		if slices.ContainsFunc(out.Steps, func(s Step) bool { return s.Discard }) != (keys > 0) {
			t.Errorf("the master has %d keys, and the steps are %+v", keys, out.Steps)
		}
	}
}

func TestOnlyACacheGivesUpItsOwnSnapshotForAnEmptyMaster(t *testing.T) {
	cache := fleet.Directives{"appendonly": {"no"}, "save": {""}}
	for name, tc := range map[string]struct {
		config  fleet.Directives
		lineage string
		starts  bool
	}{
		"left by a sync":         {cache, "own", true},
		"a copied backup":        {cache, "", false},
		"a group with snapshots": {fleet.Directives{"appendonly": {"no"}}, "own", false},
	} {
		g, in := goal(fleet.KindRedis, nil), stoppedAsPlanned()
		g.Instances[0].Config, in.Memory.Final, in.Memory.ReplID = tc.config, FinalState{}, "own"
		in.Disk.Dataset, in.Servers[1].Keys = fleet.Dataset{Present: true, ReplID: tc.lineage}, 0
		if out, _, _ := planOne(g, in, time.Time{}); (len(out.Steps) > 0) != tc.starts {
			t.Errorf("%s: the steps are %+v, and the rules %v", name, out.Steps, out.Rules)
		}
	}
}

func TestOnlyACacheGivesUpAbsentCopies(t *testing.T) {
	off, none := []string{"no"}, []string{""}
	for name, tc := range map[string]struct {
		config       fleet.Directives
		waited       time.Duration
		paused, want bool
	}{
		"a cache":                  {fleet.Directives{"appendonly": off, "save": none}, cacheWait, false, true},
		"too early":                {fleet.Directives{"appendonly": off, "save": none}, cacheWait - 1, false, false},
		"a paused server has data": {fleet.Directives{"appendonly": off, "save": none}, cacheWait, true, false},
		"snapshots":                {fleet.Directives{"appendonly": off}, time.Hour, false, false},
		"an AOF":                   {fleet.Directives{"save": none}, time.Hour, false, false},
		"bounded":                  {fleet.Directives{"appendonly": off, "save": none, "min-replicas-to-write": {"1"}}, time.Hour, false, false},
	} {
		copies := fence.Copies{Case: newest.Case{Answers: []newest.Answer{{Unavailable: tc.paused, Data: true}}}}
		if got := GivesUpAbsent(&fleet.InstanceGoal{Config: tc.config}, copies, tc.waited); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
