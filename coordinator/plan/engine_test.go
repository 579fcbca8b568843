package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// enginesIn words the goals of the servers, and then those of the sentinels.
func enginesIn(to *operationtest.Town) string {
	to.Plan()
	var out []string
	for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
		for _, node := range []string{"n1", "n2", "n3"} {
			g := to.W.InstanceGoal(node, "main", kind)
			out = append(out, fmt.Sprintf("%s%s/%d/%d", g.Engine[:1], g.EngineVersion, g.Upgrade, g.Restart))
		}
	}
	return strings.Join(out, " ")
}

// TestEngineInGoals: an instance gets another engine in its turn and keeps it, also where the record is lost.
func TestEngineInGoals(t *testing.T) {
	t.Parallel()
	to := operationtest.New(t, fleet.Sentinel, 3)
	redis, valkey := fleet.EngineSpec{Name: "redis"}, fleet.EngineSpec{Name: "valkey", Version: "8.1", Install: fleet.InstallApt}
	config := to.W.InstanceGoal("n1", "main", fleet.KindRedis).Config
	turn := func(servers, sentinels string) *fleet.Settings {
		return &fleet.Settings{Change: 1, Config: config, Rolling: &fleet.Rolling{Given: strings.Fields(servers)},
			Upgrade: &fleet.Upgrade{Engine: valkey, Sentinels: strings.Fields(sentinels)}}
	}
	for i, step := range []struct {
		settings *fleet.Settings
		goals    string
		made     fleet.EngineSpec
	}{
		{turn("", ""), "r/0/0 r/0/0 r/0/0 r/0/0 r/0/0 r/0/0", valkey},
		{turn("n1", "n3"), "v8.1/1/1 r/0/0 r/0/0 r/0/0 r/0/0 v8.1/1/1", valkey},
		{nil, "v8.1/1/1 r/0/0 r/0/0 r/0/0 r/0/0 v8.1/1/1", redis},
		{turn("n1 n2 n3", "n1 n2 n3"), "v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1", valkey},
		{nil, "v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1", valkey},
		{&fleet.Settings{Change: 2, Config: config, Rolling: &fleet.Rolling{Again: true, Given: []string{"n1"}}}, "v8.1/1/2 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1 v8.1/1/1", valkey},
	} {
		rec := to.W.Groups["main"]
		rec.Settings = step.settings
		to.W.Groups["main"] = rec
		made := plan.Made(to.W)["main"].EngineSpec()
		if got := enginesIn(to); got != step.goals || made != step.made || to.W.InstanceGoal("n1", "main", fleet.KindSentinel).Fetch != step.made.Fetches() {
			t.Errorf("step %d: the goals are %s, want %s; made with %+v", i, got, step.goals, made)
		}
	}
}

// TestEngineOfAnEarlierGroup: what a group of that name ran before says nothing.
func TestEngineOfAnEarlierGroup(t *testing.T) {
	t.Parallel()
	to := operationtest.New(t, fleet.Sentinel, 3)
	to.OnEachGoal(func(g *fleet.InstanceGoal) { g.GroupID, g.Engine = "earlier", "valkey" }, "n3")
	if got := enginesIn(to); strings.Contains(got, "v") {
		t.Errorf("the goals are %s", got)
	}
}
