package converge

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

func planOne(g fleet.Goal, in Instance, now time.Time) (out Outcome, rule, reason string) {
	id := g.Instances[0].ID
	out = Plan(g, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{id: in}})
	return out, out.Rules[id], out.Reasons[id]
}

func TestSyncLoopIsStopped(t *testing.T) {
	now, g := time.Unix(1000, 0), goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Settings, g.Upgrade = 2, 1 })
	for name, tc := range map[string]struct {
		edit  func(*Instance)
		stops bool
	}{
		"it loops":                 {func(*Instance) {}, true},
		"its link is only down":    {func(in *Instance) { in.Redis.SyncLoop = "" }, false},
		"it cannot write its data": {func(in *Instance) { in.Redis.DiskError = true }, true},
		"it is stopping already":   {func(in *Instance) { in.Unit.Stopping = true }, false},
	} {
		in := chained()
		in.Redis.SyncLoop, in.Memory.SyncLoop.Stops, in.Memory.Upgraded = "bad format", 1, 1
		tc.edit(&in)
		out, _, _ := planOne(g, in, now)
		want := SyncLoop{Stops: 2, At: now.UnixMilli(), Master: in.Redis.Master, Change: 2, Reason: "bad format"}
		if got := slices.ContainsFunc(out.Steps, func(s Step) bool { return s.Kind == EndSyncLoop && s.SyncLoop == want }); got != tc.stops {
			t.Errorf("%s: the steps are %+v", name, out.Steps)
		}
	}
}

func TestSyncLoopHoldsTheReplica(t *testing.T) {
	stopped := time.Unix(100000, 0)
	force := func(rule string, at time.Time) func(*Instance) {
		return func(in *Instance) { in.Memory.Override = Override{Rule: rule, At: at.UnixMilli()} }
	}
	for name, tc := range map[string]struct {
		stops int
		after time.Duration
		edit  func(*Instance)
		held  bool
	}{
		"within the first pause":     {1, time.Minute - 1, nil, true},
		"after it":                   {1, time.Minute, nil, false},
		"within the third pause":     {3, 4*time.Minute - 1, nil, true},
		"after that":                 {3, 4 * time.Minute, nil, false},
		"after the longest pause":    {99, 64 * time.Minute, nil, false},
		"the clock was set back":     {1, -time.Second, nil, false},
		"it was never stopped":       {0, 0, nil, false},
		"its master is down":         {1, 0, func(in *Instance) { in.Servers[1] = fence.ServerView{Addr: in.Servers[1].Addr} }, false},
		"another server is master":   {1, 0, func(in *Instance) { in.Sentinels = votes("n2") }, false},
		"only another one answers":   {1, 0, func(in *Instance) { in.Servers[0].Role, in.Servers[1].Role = fleet.RoleMaster, "" }, false},
		"its settings have changed":  {1, 0, func(in *Instance) { in.Memory.SyncLoop.Change = -1 }, false},
		"an operator overrides it":   {1, 0, force(RuleSyncLoop, stopped), false},
		"the override has expired":   {1, 0, force(RuleSyncLoop, stopped.Add(-OverrideFor)), true},
		"another rule is overridden": {1, 0, force(fence.RuleNoMajority, stopped), true},
	} {
		in := chained()
		in.Redis, in.Unit.State = nil, fleet.UnitInactive
		in.Memory.SyncLoop = SyncLoop{Stops: tc.stops, At: stopped.UnixMilli(), Master: addr("n3", 6379), Reason: "bad format"}
		if tc.edit != nil {
			tc.edit(&in)
		}
		out, rule, reason := planOne(goal(fleet.KindRedis, nil), in, stopped.Add(tc.after))
		if held := rule == RuleSyncLoop && strings.Contains(reason, "bad format"); held != tc.held || held != (len(out.Steps) == 0) {
			t.Errorf("%s: rule %s (%s), steps %+v", name, rule, reason, out.Steps)
		}
	}
}

func TestOverrideStartsAMasterWithoutMajority(t *testing.T) {
	now := time.Unix(1000, 0)
	in := Instance{Identity: group, Memory: Memory{Started: true, ReplID: "L1"}, Disk: Disk{Dataset: fleet.Dataset{Present: true}}, Sentinels: make([]fence.SentinelView, 3)}
	for rule, want := range map[string]string{"": fence.RuleNoMajority, RuleSyncLoop: fence.RuleNoMajority, fence.RuleNoMajority: fence.RuleForced} {
		in.Memory.Override = Override{Rule: rule, At: now.UnixMilli()}
		if _, got, reason := planOne(goal(fleet.KindRedis, nil), in, now); got != want {
			t.Errorf("with an override of %q the rule is %s (%s), want %s", rule, got, reason, want)
		}
	}
}

func TestSyncLoopHoldEndsWhenWritesNeedTheReplica(t *testing.T) {
	now, master := time.Unix(100000, 0), addr("n3", 6379)
	bounded := goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{"min-replicas-to-write": {"1"}} })
	for _, otherLinked := range []bool{true, false} {
		in := stoppedAsPlanned()
		in.Memory.SyncLoop = SyncLoop{Stops: 1, At: now.UnixMilli(), Master: master}
		in.Servers[0].Master, in.Servers[0].LinkUp = master, otherLinked
		if _, rule, _ := planOne(bounded, in, now); (rule == RuleSyncLoop) != otherLinked {
			t.Errorf("the other replica is linked: %v, and the rule is %s", otherLinked, rule)
		}
	}
}
