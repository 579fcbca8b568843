package plan_test

import (
	"fmt"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// enginesIn plans and formats the engines in the server goals, then in the sentinel goals.
func enginesIn(f *operationtest.Fleet) string {
	f.Plan()
	var out []string
	for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
		for _, node := range []string{"n1", "n2", "n3"} {
			g := f.W.InstanceGoal(node, "main", kind)
			out = append(out, fmt.Sprintf("%s%s/%d/%d", g.Engine[:1], g.EngineVersion, g.Upgrade, g.Restart))
		}
	}
	return strings.Join(out, " ")
}

// TestEngineInGoals checks that an instance gets the new engine in its turn and keeps it if the
// record is lost.
func TestEngineInGoals(t *testing.T) {
	t.Parallel()
	f := operationtest.New(t, fleet.Sentinel, 3)
	redis, valkey := fleet.EngineSpec{Name: "redis"}, fleet.EngineSpec{Name: "valkey", Version: "8.1", Install: fleet.InstallApt}
	config := f.W.InstanceGoal("n1", "main", fleet.KindRedis).Config
	turn := func(servers, sentinels string) *fleet.Settings {
		return &fleet.Settings{Change: 1, Config: config, Rolling: &fleet.Rolling{Given: strings.Fields(servers)},
			Upgrade: &fleet.Upgrade{Engine: valkey, Sentinels: strings.Fields(sentinels)}}
	}
	for i, step := range []struct {
		settings *fleet.Settings
		goals    string
		created  fleet.EngineSpec
	}{
		{turn("", ""), "r/0/0 r/0/0 r/0/0 r/0/0 r/0/0 r/0/0", valkey},
		{turn("n1", "n3"), "v8.1/1/1 r/0/0 r/0/0 r/0/0 r/0/0 v8.1/1/1", valkey},
		{nil, "v8.1/1/1 r/0/0 r/0/0 r/0/0 r/0/0 v8.1/1/1", redis},
		{turn("n1 n2 n3", "n1 n2 n3"), "v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1", valkey},
		{nil, "v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1", valkey},
		{&fleet.Settings{Change: 2, Config: config, Rolling: &fleet.Rolling{Again: true, Given: []string{"n1"}}}, "v8.1/1/2 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1", valkey},
	} {
		rec := f.W.Groups["main"]
		rec.Settings = step.settings
		f.W.Groups["main"] = rec
		created := plan.DeployedSpecs(f.W)["main"].EngineSpec()
		if got := enginesIn(f); got != step.goals || created != step.created || f.W.InstanceGoal("n1", "main", fleet.KindSentinel).Fetch != step.created.Fetches() {
			t.Errorf("step %d: the goals are %s, want %s; made with %+v", i, got, step.goals, created)
		}
	}
}

// TestEngineOfAnEarlierGroup checks that an earlier group of the same name is ignored.
func TestEngineOfAnEarlierGroup(t *testing.T) {
	t.Parallel()
	f := operationtest.New(t, fleet.Sentinel, 3)
	f.OnEachGoal(func(g *fleet.InstanceGoal) { g.GroupID, g.Engine = "earlier", "valkey" }, "n3")
	if got := enginesIn(f); strings.Contains(got, "v") {
		t.Errorf("the goals are %s", got)
	}
}

// haltedUpgrade returns a Redis 7.0 cluster in which only the replica of shard 1 runs 7.4.
func haltedUpgrade(t *testing.T) (state fleet.State, old, canary fleet.ShardMember) {
	t.Helper()
	state = rested(t, at.HealthyCluster(6, 3, 1))
	old, canary = at.ShardMember(state, 1, 0), at.ShardMember(state, 1, 1)
	for node := range state.Reports {
		at.Edit(state, node, func(r *fleet.ReportRecord) {
			r.Report.Engines = []fleet.EngineReport{{Name: "redis", Version: "7.0.15"}}
			r.Report.OtherEngines = []fleet.EngineReport{{Name: "redis", Version: "7.4.7"}}
			r.Report.Instances[0].Redis.Version = "7.0.15"
		})
	}
	at.EditGroup(state, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Change: 1, Config: goalOfMember(state, old).Config, Rolling: &fleet.Rolling{Given: []string{canary.Node}},
			Upgrade: &fleet.Upgrade{Engine: fleet.EngineSpec{Name: "redis", Version: "7.4"}}}
	})
	at.At(state, canary).Redis.Version = "7.4.7"
	return rested(t, state), old, canary
}

func TestEngineOfANewServerDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		promoted, recordLost, newShard bool
		want                           string
	}{
		"its master has the old engine":     {want: ""},
		"its master has the new engine":     {promoted: true, want: "7.4"},
		"the record of the upgrade is lost": {promoted: true, recordLost: true, want: "7.4"},
		"its shard is new":                  {newShard: true, want: "7.4"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state, _, canary := haltedUpgrade(t)
			if c.promoted {
				at.MoveMaster(state, canary)
			}
			neighbor := at.ShardMember(state, 2, 0)
			added := neighbor
			added.Port, added.ID = neighbor.Port+1, "added"
			at.EditGroup(state, func(g *fleet.Group) {
				g.Cluster = g.Cluster.Clone()
				if c.newShard {
					g.Cluster.Shards = append(g.Cluster.Shards, fleet.Shard{Number: 4, Members: []fleet.ShardMember{added}})
				} else {
					g.Cluster.Shards[0].Members = append(g.Cluster.Shards[0].Members, added)
				}
				if c.recordLost {
					g.Settings = nil
				}
			})
			state = rested(t, state)
			if got, others := goalOfMember(state, added), goalOfMember(state, neighbor); got.ID == "" || got.EngineVersion != c.want || others.EngineVersion != "" {
				t.Errorf("the new server %s gets %q, want %q; the other one on its node has %q", got.ID, got.EngineVersion, c.want, others.EngineVersion)
			}
		})
	}
}

// TestEngineOfAStoppedReplica checks that a stopped replica gets its master's engine if its own
// cannot read the master's data.
func TestEngineOfAStoppedReplica(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(state fleet.State, old, canary fleet.ShardMember)
		want string
	}{
		"it is stopped": {func(fleet.State, fleet.ShardMember, fleet.ShardMember) {}, "7.4/1/1"},
		"it runs": {func(state fleet.State, old, _ fleet.ShardMember) {
			at.At(state, old).Redis = &fleet.RedisReport{Role: fleet.RoleReplica}
		}, "/0/0"},
		"it has restarted": {func(state fleet.State, old, _ fleet.ShardMember) {
			at.At(state, old).Redis = &fleet.RedisReport{Role: fleet.RoleReplica, Link: "down"}
		}, "7.4/1/1"},
		"it has skipped a write": {func(state fleet.State, old, _ fleet.ShardMember) {
			at.At(state, old).Redis = &fleet.RedisReport{Role: fleet.RoleReplica, Link: "up", Skipped: true}
		}, "7.4/1/1"},
		"the record of the upgrade is lost": {func(state fleet.State, _, _ fleet.ShardMember) {
			at.EditGroup(state, func(g *fleet.Group) { g.Settings = nil })
		}, "7.4/1/1"},
		"its agent is dead": {func(state fleet.State, old, _ fleet.ShardMember) {
			at.Edit(state, old.Node, func(r *fleet.ReportRecord) { r.Alive = false })
		}, "/0/0"},
		"it is not reported": {func(state fleet.State, old, _ fleet.ShardMember) {
			at.Edit(state, old.Node, func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		}, "/0/0"},
		"it can read the data": {func(state fleet.State, _, canary fleet.ShardMember) { at.At(state, canary).Redis.Version = "7.0.15" }, "/0/0"},
		"there is no master": {func(state fleet.State, _, canary fleet.ShardMember) {
			at.At(state, canary).Redis.Role = fleet.RoleReplica
		}, "/0/0"},
		"its own version is unknown": {func(state fleet.State, old, _ fleet.ShardMember) {
			at.Edit(state, old.Node, func(r *fleet.ReportRecord) { r.Report.Engines = nil })
		}, "/0/0"},
		"it has a later change of the engine": {func(state fleet.State, old, _ fleet.ShardMember) { state.Goals[old.Node].Instances[0].Upgrade = 1 }, "/1/0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state, old, canary := haltedUpgrade(t)
			at.MoveMaster(state, canary)
			at.At(state, old).Redis = nil
			c.edit(state, old, canary)
			g := goalOfMember(rested(t, state), old)
			if got := fmt.Sprintf("%s/%d/%d", g.EngineVersion, g.Upgrade, g.Restart); got != c.want {
				t.Errorf("version, upgrade and restart are %s, want %s", got, c.want)
			}
		})
	}
}
