package converge

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestJoins checks which master a new sentinel monitors if the others have no majority.
func TestJoins(t *testing.T) {
	n2, n3 := addr("n2", 6379), addr("n3", 6379)
	master := func(a fleet.Addr) fence.ServerView {
		return fence.ServerView{Addr: a, Answered: true, Role: fleet.RoleMaster}
	}
	replica := fence.ServerView{Addr: n3, Answered: true, Role: fleet.RoleReplica, Master: n2}
	joining := &fleet.Joining{Sentinels: []string{"n1"}}
	for name, c := range map[string]struct {
		joining   *fleet.Joining
		servers   []fence.ServerView
		sentinels []fence.SentinelView
		alone     bool
		forced    bool
		want      fleet.Addr
		rule      string
	}{
		"all agree":               {joining: joining, servers: []fence.ServerView{{}, master(n2), replica}, want: n2, rule: "joins"},
		"the master alone":        {joining: joining, servers: []fence.ServerView{master(n2)}, want: n2, rule: "joins"},
		"the master has ended":    {joining: joining, servers: []fence.ServerView{{Addr: n2}, replica}, want: n2, rule: "joins"},
		"the only server has":     {joining: joining, alone: true, want: n2, rule: "joins"},
		"no node answers":         {joining: joining, rule: "no-master"},
		"two masters":             {joining: joining, servers: []fence.ServerView{master(n2), master(n3)}, rule: "no-master"},
		"a stranger":              {joining: joining, servers: []fence.ServerView{master(addr("n9", 6379))}, rule: "no-master"},
		"a sentinel disagrees":    {joining: joining, servers: []fence.ServerView{master(n2)}, sentinels: []fence.SentinelView{{}, {}, {Answered: true, Names: n3}}, rule: "no-master"},
		"a majority counts":       {joining: joining, servers: []fence.ServerView{master(n2)}, sentinels: votes("n3"), want: n3, rule: "follow"},
		"the servers know none":   {joining: &fleet.Joining{Sentinels: joining.Sentinels, Await: true}, servers: []fence.ServerView{master(n2)}, rule: "await-servers"},
		"another one joins":       {joining: &fleet.Joining{Sentinels: []string{"n2"}}, servers: []fence.ServerView{master(n2)}, rule: "no-majority"},
		"none does":               {servers: []fence.ServerView{master(n2)}, rule: "no-majority"},
		"only a replica is left":  {servers: []fence.ServerView{{Addr: n2}, replica}, rule: "no-majority"},
		"the same, forced":        {forced: true, servers: []fence.ServerView{{Addr: n2}, replica}, want: n2, rule: "joins"},
		"forced, no peer is left": {forced: true, servers: []fence.ServerView{{Addr: n2}, {Addr: n3}}, rule: "no-master"},
		"forced, two masters":     {forced: true, servers: []fence.ServerView{master(n2), master(n3)}, rule: "second-master"},
	} {
		g := goal(fleet.KindSentinel, func(g *fleet.InstanceGoal) {
			if g.Joining = c.joining; c.alone {
				g.Servers = g.Servers[1:2]
			}
		})
		in := Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitInactive}, Servers: c.servers, Sentinels: c.sentinels}
		id, now := g.Instances[0].ID, time.Unix(1000, 0)
		if c.forced {
			in.Memory.Override = Override{Rule: fence.RuleNoMajority, At: now.UnixMilli()}
		}
		out := Plan(g, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{id: in}})
		var got fleet.Addr
		for _, s := range out.Steps {
			got = s.Follow
		}
		if got != c.want || out.Rules[id] != c.rule {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

// TestChangedSettingsOfASentinel checks that settings are applied once, and that a membership
// change sets only the quorum.
func TestChangedSettingsOfASentinel(t *testing.T) {
	g := &fleet.InstanceGoal{Change: 3, Monitor: &fleet.Monitor{Change: 2}}
	for has, want := range map[int]Kind{1: SetMonitor, 2: SetQuorum} {
		if steps := planSentinelChanges(g, Instance{Memory: Memory{Change: has}, Sentinel: &Sentinel{}}); len(steps) != 1 || steps[0].Kind != want {
			t.Errorf("it has change %d: %+v", has, steps)
		}
	}
}

// TestTheFenceGoesByTheSentinels checks that live Sentinel settings override a possibly stale goal.
func TestTheFenceGoesByTheSentinels(t *testing.T) {
	g := &fleet.InstanceGoal{Monitor: &fleet.Monitor{DownAfter: fleet.Duration(time.Minute), Quorum: 2}}
	c := fenceCase(g, Instance{Sentinels: []fence.SentinelView{{DownAfter: time.Hour, Quorum: 3}, {DownAfter: time.Second, Quorum: 1}, {}}}, time.Time{})
	if c.DownAfter != time.Second || c.Quorum != 1 {
		t.Errorf("down-after %s, quorum %d", c.DownAfter, c.Quorum)
	}
}
