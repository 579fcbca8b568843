package converge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// TestPriorityByTheGoal checks the priority of preferred and drained replicas.
func TestPriorityByTheGoal(t *testing.T) {
	replica := func(priority int) Redis {
		return Redis{Role: fleet.RoleReplica, LinkUp: true, CaughtUp: true, Priority: priority}
	}
	for name, tc := range map[string]struct {
		preferred, drained bool
		redis              Redis
		memory             Memory
		want               string
	}{
		"at rest":                  {false, false, replica(100), Memory{}, ""},
		"set manually":             {false, false, replica(1), Memory{}, ""},
		"to be preferred":          {true, false, replica(50), Memory{}, "prefer 50"},
		"cut before it was set":    {true, false, replica(100), Memory{PriorityBefore: 100}, "prefer 100"},
		"preferred":                {true, false, replica(1), Memory{PriorityBefore: 50}, ""},
		"manual 0":                 {true, false, replica(0), Memory{}, ""},
		"its failover has ended":   {false, false, replica(1), Memory{PriorityBefore: 50}, "unprefer 50"},
		"promoted":                 {true, false, Redis{Role: fleet.RoleMaster, Priority: 1}, Memory{PriorityBefore: 50}, "unprefer 50"},
		"it gets a full sync":      {true, false, Redis{Role: fleet.RoleReplica, Priority: 1}, Memory{PriorityBefore: 50, RaisePriority: true}, "unprefer 50"},
		"drained, and preferred":   {true, true, replica(100), Memory{}, "lower-priority 0"},
		"a drained master":         {false, true, Redis{Role: fleet.RoleMaster, Priority: 100}, Memory{}, "lower-priority 0"},
		"drained, and in sync":     {false, true, replica(0), Memory{RaisePriority: true}, ""},
		"drained, and cut in that": {false, true, replica(100), Memory{RaisePriority: true}, "lower-priority 0"},
		"undrained":                {false, false, replica(0), Memory{RaisePriority: true}, "raise-priority 0"},
	} {
		g := &fleet.InstanceGoal{Kind: fleet.KindRedis, Assigned: fleet.Running, Preferred: tc.preferred, Drained: tc.drained}
		var got []string
		for _, s := range planMaintenance(g, Instance{Redis: &tc.redis, Memory: tc.memory}, Facts{}) {
			got = append(got, fmt.Sprint(s.Kind, " ", s.Priority))
		}
		if strings.Join(got, ", ") != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// TestTargetThatSeemsBehind checks that only a target that Sentinel would promote loses its priority to a later position.
func TestTargetThatSeemsBehind(t *testing.T) {
	at := func(node string, offset int64) newest.Answer {
		return newest.Answer{Node: node, Position: newest.Position{Term: newest.Term{Count: 1}, ReplID: "history", Offset: offset, Written: offset}}
	}
	in := Instance{Redis: &Redis{Role: fleet.RoleReplica, Priority: fleet.PreferredPriority}, Memory: Memory{PriorityBefore: 100}}
	in.Copies.Node, in.Copies.Voters, in.Copies.Answers = "n1", []string{"n1", "n2"}, []newest.Answer{at("n1", 10), at("n2", 20)}
	for _, tc := range []struct {
		synchronous     int
		preferred, kept bool
	}{{1, true, true}, {1, false, false}, {0, true, false}} {
		g := &fleet.InstanceGoal{Kind: fleet.KindRedis, Assigned: fleet.Running, Preferred: tc.preferred, Synchronous: tc.synchronous,
			Monitor: &fleet.Monitor{}}
		steps := planMaintenance(g, in, Facts{})
		if tc.kept && len(steps) > 0 || !tc.kept && (len(steps) == 0 || steps[0].Kind != LowerPriority) {
			t.Errorf("%+v: got %+v", tc, steps)
		}
	}
}

// TestWhyADrainedReplicaIsLowered checks that a reason that outlasts the drain takes precedence.
func TestWhyADrainedReplicaIsLowered(t *testing.T) {
	g := &fleet.InstanceGoal{Kind: fleet.KindRedis, Assigned: fleet.Running, Drained: true}
	behind := Instance{Redis: &Redis{Role: fleet.RoleReplica, Priority: 100}, Copies: copies(5, -1, 6)}
	if steps := planMaintenance(g, behind, Facts{}); !strings.Contains(steps[0].Reason, "may be newer") {
		t.Errorf("%+v", steps)
	}
}

// TestNothingNewOnADrainedNode checks that a drain blocks first starts but not restarts.
func TestNothingNewOnADrainedNode(t *testing.T) {
	g := goal(fleet.KindSentinel, func(g *fleet.InstanceGoal) { g.Drained = true })
	id := g.Instances[0].ID
	for ran, owner := range map[bool]string{false: "a stranger", true: ""} {
		out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{id: {Identity: group, Memory: Memory{Started: ran}, PortOwner: owner}}})
		if starts := len(out.Steps) == 1; starts != ran || (out.Rules[id] == "drained") == ran {
			t.Errorf("it ran: %v; %+v", ran, out)
		}
	}
}

// TestWhichRuleBlocksAStart checks the precedence: drain, wrong address, port in use.
func TestWhichRuleBlocksAStart(t *testing.T) {
	for drained, want := range map[bool]string{true: "drained", false: "wrong-address"} {
		g := goal(fleet.KindSentinel, func(g *fleet.InstanceGoal) { g.Drained = drained })
		id := g.Instances[0].ID
		out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{id: {Identity: group, WrongAddress: "it is a clone", PortOwner: "pid 7"}}})
		if len(out.Steps) > 0 || out.Rules[id] != want {
			t.Errorf("%+v, want the rule %s", out, want)
		}
	}
}

// TestPreferenceExpires plays the polls of a switchover's target. Only its Memory lasts from one to the next, as across
// a restart of the agent.
func TestPreferenceExpires(t *testing.T) {
	type poll struct {
		boot    string
		seconds time.Duration
		// round is the goal's, or "-" if it does not prefer the server. A coordinator of release 0.6.0 sends none.
		round    string
		priority int
	}
	for name, polls := range map[string][]poll{
		"Consul is down":     {{"a", 100, "op/0", 1}, {"a", 139, "op/0", 1}, {"a", 140, "op/0", 100}, {"a", 900, "op/0", 100}},
		"it is renewed":      {{"a", 100, "op/0", 1}, {"a", 130, "op/2", 1}, {"a", 169, "op/2", 1}, {"a", 170, "op/2", 100}},
		"Consul returns":     {{"a", 100, "op/0", 1}, {"a", 140, "op/0", 100}, {"a", 150, "op/3", 1}, {"a", 151, "-", 100}},
		"the node reboots":   {{"a", 100, "op/0", 1}, {"b", 110, "op/0", 100}},
		"without any rounds": {{"a", 100, "", 1}, {"a", 140, "", 100}, {"a", 141, "-", 100}, {"a", 142, "", 1}},
	} {
		in := Instance{Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true, Priority: 100}}
		for _, p := range polls {
			g := &fleet.InstanceGoal{Preferred: p.round != "-", PreferredRound: p.round}
			in.Boot, in.SinceBoot = p.boot, p.seconds*time.Second
			in.Memory.Preference = NextPreference(g, in)
			for _, s := range prefer(g, in) {
				in.Redis.Priority, in.Memory.PriorityBefore = s.Priority, 0
				if s.Kind == Prefer {
					in.Redis.Priority, in.Memory.PriorityBefore = fleet.PreferredPriority, s.Priority
				}
			}
			if in.Redis.Priority != p.priority {
				t.Errorf("%s: the priority is %d at %+v", name, in.Redis.Priority, p)
			}
		}
	}
}
