package converge

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSetBack checks when drift is reverted on a master with two replicas and a 1000-byte limit.
// Each case asserts on its first setting.
func TestSetBack(t *testing.T) {
	type edit = func(*fleet.InstanceGoal, *Instance)
	memory := func(used, limit int64) edit {
		return func(_ *fleet.InstanceGoal, in *Instance) { in.Drift.Used, in.Drift.Limit = used, limit }
	}
	times := func(n int) edit {
		return func(_ *fleet.InstanceGoal, in *Instance) { in.Drift.Times = map[string]int{"hz": n} }
	}
	sentinel := func(change int) edit {
		return func(g *fleet.InstanceGoal, in *Instance) {
			g.Kind, g.Change, in.Redis, in.Sentinel = fleet.KindSentinel, change, nil, &Sentinel{}
		}
	}
	const back, shown, hidden, evicts = "set back", "", "not shown", "keys could be evicted"
	for name, tc := range map[string]struct {
		wants string
		edit  edit
		then  string
	}{
		"a directive":                        {"hz=10", nil, back},
		"the spec leaves it":                 {"hz=10", func(g *fleet.InstanceGoal, _ *Instance) { g.OnDrift = "" }, shown},
		"and gives no reason then":           {"bind=n1", func(g *fleet.InstanceGoal, _ *Instance) { g.OnDrift = "" }, shown},
		"the group forms":                    {"hz=10", func(g *fleet.InstanceGoal, in *Instance) { g.Seed = &fleet.Seed{} }, hidden},
		"its node has left":                  {"hz=10", func(g *fleet.InstanceGoal, _ *Instance) { g.Assigned = fleet.Held }, hidden},
		"a change is on its way":             {"hz=10", func(g *fleet.InstanceGoal, _ *Instance) { g.Settings = 1 }, hidden},
		"a rollout is":                       {"hz=10", func(g *fleet.InstanceGoal, _ *Instance) { g.Restart = 1 }, hidden},
		"a sentinel's":                       {"quorum=2", sentinel(0), back},
		"whose members change":               {"quorum=2", sentinel(1), hidden},
		"the AOF":                            {"appendonly=yes", nil, back},
		"where it listens":                   {"bind=n1", nil, "requires a restart"},
		"a third time":                       {"hz=10", times(MostSetBack - 1), back},
		"a fourth":                           {"hz=10", times(MostSetBack), "something keeps changing it"},
		"it was refused":                     {"hz=10", func(_ *fleet.InstanceGoal, in *Instance) { in.Drift.Refused = map[string]string{"hz": "no"} }, "no"},
		"a smaller limit that has room":      {"maxmemory=500", memory(450, 1000), back},
		"one that has not":                   {"maxmemory=500", memory(451, 1000), evicts},
		"a limit where none is":              {"maxmemory=500", memory(600, 0), evicts},
		"a larger one, however full":         {"maxmemory=1001", memory(1000, 1000), back},
		"the same one":                       {"maxmemory=1000", memory(1000, 1000), evicts},
		"none":                               {"maxmemory=0", memory(1000, 1000), back},
		"a policy with room":                 {"maxmemory-policy=allkeys-lru", nil, back},
		"a policy without":                   {"maxmemory-policy=allkeys-lru", memory(1000, 1000), evicts},
		"a policy with too small a limit":    {"maxmemory-policy=allkeys-lru maxmemory=100", nil, evicts},
		"or with one that is hardly more":    {"maxmemory-policy=allkeys-lru maxmemory=1001", memory(1000, 1000), evicts},
		"a backlog that takes the room":      {"repl-backlog-size=801", nil, evicts},
		"as many replicas as follow":         {"min-replicas-to-write=2", nil, back},
		"more":                               {"min-replicas-to-write=3", nil, "refuse writes"},
		"on a replica, which takes no write": {"min-replicas-to-write=3", func(_ *fleet.InstanceGoal, in *Instance) { in.Redis.Role = fleet.RoleReplica }, back},
	} {
		t.Run(name, func(t *testing.T) {
			goal := goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.OnDrift = fleet.OnDriftRevert })
			g := &goal.Instances[0]
			in := Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActive}, Memory: Memory{Started: true},
				Redis: &Redis{Role: fleet.RoleMaster}, Drift: Drift{Used: 100, Limit: 1000, Replicas: 2}}
			for _, pair := range strings.Fields(tc.wants) {
				name, want, _ := strings.Cut(pair, "=")
				in.Drift.Settings = append(in.Drift.Settings, fleet.Drifted{Name: name, Want: want})
			}
			if tc.edit != nil {
				tc.edit(g, &in)
			}
			then, steps := hidden, 0
			if all := Drifted(g, in); len(all) > 0 {
				then = all[0].Left
			}
			for _, s := range Plan(goal, Facts{Instances: map[fleet.InstanceID]Instance{g.ID: in}}).Steps {
				if s.Kind == SetBack {
					if steps++; s.Drift[0] == in.Drift.Settings[0] {
						then = back
					}
				}
			}
			if !strings.Contains(then, tc.then) || tc.then == shown && then != shown || then == back && steps != 1 {
				t.Errorf("it is %q, want %q", then, tc.then)
			}
		})
	}
}
