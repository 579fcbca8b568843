package converge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// memberGoalOf returns the goal of n1 in a shard with n2. Cluster node IDs are the node names.
func memberGoalOf() fleet.Goal {
	return goal(fleet.KindRedis, func(g *fleet.InstanceGoal) {
		member := func(n string) fleet.ShardMember { return fleet.ShardMember{Node: n, ID: n, Host: n, Port: 6379} }
		g.Topology, g.Monitor, g.Sentinels, g.Servers = fleet.Cluster, nil, nil, g.Servers[:2]
		g.Cluster = &fleet.ClusterGoal{ID: "n1", Layout: fleet.Layout{Shards: []fleet.Shard{
			{Number: 1, Members: []fleet.ShardMember{member("n1"), member("n2")}}, {Number: 2, Members: []fleet.ShardMember{member("n3")}},
		}}}
	})
}

// shardView returns a view in which master owns all slots and replica follows it.
func shardView(myself, master, replica string, more ...nodesconf.Node) nodesconf.View {
	return nodesconf.View{Myself: myself, Nodes: append([]nodesconf.Node{
		{ID: master, Epoch: 1, Slots: fleet.AllSlots()}, {ID: replica, Replica: true, Follows: master},
	}, more...)}
}

func TestClusterSteps(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	down := func(master, replica string, edit func(*Instance)) Instance {
		in := Instance{Identity: group, Memory: Memory{Started: true, HadData: true, ReplID: "r"}, DownSince: now.Add(-5 * time.Second),
			Servers: []fence.ServerView{{Addr: addr("n2", 6379), Answered: true, Keys: 1}},
			Cluster: &Cluster{Down: &fence.Cluster{Goal: memberGoalOf().Instances[0].Cluster, Own: shardView("n1", master, replica), FromFile: true,
				Peers: []nodesconf.View{shardView("n2", master, replica)}}}}
		edit(&in)
		return in
	}
	runs := func(c *Cluster, edit func(*Instance)) Instance {
		in := Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActive}, Redis: &Redis{Role: fleet.RoleReplica, Master: addr("n2", 6379)}, Cluster: c}
		edit(&in)
		return in
	}
	plain := func(*Instance) {}
	moved := func(follows string) func(*Instance) {
		return func(in *Instance) {
			in.Memory.Renumbering, in.Redis.Master = Renumbering{Since: 1, At: addr("n1", 6379)}, addr(follows, 6379)
		}
	}
	// unable is a master with data that requested a failover some time ago, and whose replica now gives no INFO.
	unable := func(ago time.Duration, gone bool, edits ...func(*Instance)) Instance {
		return down("n1", "n2", func(in *Instance) {
			in.Disk.Dataset.Present, in.Disk.Bytes = true, 100
			in.DownSince, in.Cluster.Asked = now.Add(-6*time.Second), now.Add(-ago)
			in.Servers[0] = fence.ServerView{Addr: addr("n2", 6379), Gone: gone}
			for _, edit := range edits {
				edit(in)
			}
		})
	}
	for name, c := range map[string]struct {
		in   Instance
		want string
	}{
		"a requested failover may still succeed": {unable(electionTimeout-1, false), ""},
		"the requested failover has timed out":   {unable(electionTimeout, false), string(StartRedis) + " nodes 100"},
		"the request predates the crash":         {unable(time.Second, false, func(in *Instance) { in.DownSince = in.Cluster.Asked }), string(StartRedis) + " nodes 100"},
		"the requested replica has exited":       {unable(time.Second, true), string(StartRedis) + " nodes 100"},

		"an empty master is replaced": {down("n1", "n2", plain), "promote n2 takeover"},
		"also while systemd waits":    {down("n1", "n2", func(in *Instance) { in.Unit.State = fleet.UnitActivating }), "promote n2 takeover"},
		"and while its starts pause": {down("n1", "n2", func(in *Instance) {
			for range 9 {
				in.Memory.Tries = in.Memory.Tries.Another(now)
			}
		}), "promote n2 takeover"},
		"an election is left its time": {down("n1", "n2", func(in *Instance) { in.Cluster.Asked = now.Add(1 - promoteInterval) }), ""},
		"and then asked for again":     {down("n1", "n2", func(in *Instance) { in.Cluster.Asked = now.Add(-promoteInterval) }), "promote n2 takeover again"},
		"no node can take over":        {down("n1", "n2", func(in *Instance) { in.Servers[0].Answered = false }), ""},
		"an empty replica starts":      {down("n2", "n1", plain), string(StartRedis) + " nodes 100"},
		"not on a taken bus port":      {down("n2", "n1", func(in *Instance) { in.Cluster.BusOwner = "pid 7" }), ""},
		"in its assigned shard":        {runs(&Cluster{View: shardView("n1", "n2", "n1")}, plain), ""},
		"it lacks one, and has a ghost": {runs(&Cluster{View: shardView("n1", "n2", "n1", nodesconf.Node{ID: "x", Failing: true}), Meet: []fleet.Addr{addr("n3", 6379)}}, plain),
			"meet n3 forget-node x"},
		"in another shard":          {runs(&Cluster{View: shardView("n1", "n3", "n1", nodesconf.Node{ID: "n2"})}, plain), "replicate n2"},
		"and so are all":            {runs(&Cluster{View: shardView("n1", "n3", "n1", nodesconf.Node{ID: "n2", Replica: true})}, plain), "reset-replica"},
		"under another id":          {runs(&Cluster{View: shardView("x", "n2", "x")}, plain), string(EndStranded)},
		"its master has moved":      {runs(&Cluster{View: shardView("n1", "n2", "n1")}, moved("old")), "renumber"},
		"it has followed by itself": {runs(&Cluster{View: shardView("n1", "n2", "n1")}, moved("n2")), "repoint"},
		"a master is not ended":     {runs(&Cluster{View: shardView("n1", "n1", "n2")}, moved("")), "repoint"},
	} {
		g := memberGoalOf()
		var words []string
		for _, s := range Plan(g, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: c.in}}).Steps {
			words = append(words, string(s.Kind), s.Master.Host, s.Peer.ID, map[bool]string{true: "takeover"}[s.Takeover], map[bool]string{true: "again"}[s.Again])
			if s.Nodes != nil {
				words = append(words, fmt.Sprint("nodes ", s.Priority))
			}
		}
		if got := strings.Join(strings.Fields(strings.Join(words, " ")), " "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestLostFilesCountAsLostData covers a master whose agent was frozen during the first writes.
func TestLostFilesCountAsLostData(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*Instance){
		"lost":          func(*Instance) {},
		"empty files":   func(in *Instance) { in.Disk.Bytes = 88 },
		"never started": func(in *Instance) { in.Memory.Started = false },
		"no replica":    func(in *Instance) { in.Servers = nil },
	} {
		in := Instance{Memory: Memory{Started: true, ReplID: "r"}, Servers: []fence.ServerView{{}}, Cluster: &Cluster{}}
		edit(&in)
		if had := fenceCase(&memberGoalOf().Instances[0], in, time.Time{}).Self.HadData; had != (name == "lost") {
			t.Errorf("%s: HadData is %v", name, had)
		}
	}
}

// TestOwnPortIsNamedBeforeTheBus covers a manually started server, which occupies both ports.
func TestOwnPortIsNamedBeforeTheBus(t *testing.T) {
	t.Parallel()
	_, because := starting(&memberGoalOf().Instances[0], Instance{PortOwner: "pid 7", Cluster: &Cluster{BusOwner: "pid 7"}}, Facts{}, fleet.Transition{})
	if !strings.HasPrefix(because.reason, "port 6379 ") {
		t.Error(because.reason)
	}
}

// TestMemberThatLeft checks that a departed member's directory is moved aside, while a removed
// cluster's is kept for reuse.
func TestMemberThatLeft(t *testing.T) {
	t.Parallel()
	for _, left := range []bool{true, false} {
		g := memberGoalOf().Instances[0]
		g.Removed, g.Assigned, g.Cluster.Left = true, fleet.Held, left
		in := Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitInactive}, Memory: Memory{Started: true, Retired: true}, Disk: Disk{Dataset: fleet.Dataset{Present: true}}}
		if steps, _ := planRelease(&g, in); len(steps) != 1 || steps[0].Kind != Release || steps[0].HasData == left {
			t.Errorf("left %t: %+v", left, steps)
		}
		for _, in.Unit.State = range []fleet.UnitState{fleet.UnitActive, fleet.UnitInactive} {
			if steps, _ := planRelease(&g, in); (steps[0].Reason == "the group was removed") == left {
				t.Errorf("left %t, unit %s: the reason is %q", left, in.Unit.State, steps[0].Reason)
			}
		}
	}
}

func TestMemberIsRemembered(t *testing.T) {
	t.Parallel()
	g, before := memberGoalOf().Instances[0].Cluster, ClusterRole{Slots: "7", Epoch: 9}
	alone := nodesconf.View{Myself: "n1", Nodes: []nodesconf.Node{{ID: "n1"}}}
	for name, c := range map[string]struct {
		view nodesconf.View
		want ClusterRole
	}{
		"a master":      {shardView("n1", "n1", "n2"), ClusterRole{Slots: "0-16383", Epoch: 1, Stood: true}},
		"a replica":     {shardView("n1", "n2", "n1"), ClusterRole{Slots: "0-16383", Epoch: 1, Follows: "n2", Stood: true}},
		"without slots": {shardView("n1", "n3", "n2", alone.Nodes...), ClusterRole{Stood: true}},
		"a soft reset":  {alone, before},
		"another id":    {shardView("x", "n2", "x"), before},
	} {
		r := c.view.Report(&g.Layout)
		r.Stood = true
		if got := before.Seen(g, c.view, &r); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
	if got, want := (ClusterRole{Slots: "0-16383", Epoch: 1, Follows: "n2"}).View("n1"), shardView("n1", "n2", "n1"); !sameNodes(&got, &want) {
		t.Errorf("a replica was %+v", got)
	}
	if got := before.View("n1"); len(got.Nodes) != 1 || got.Self().Epoch != 9 || !got.Self().Slots.Has(7) {
		t.Errorf("a master was %+v", got)
	}
	if (ClusterRole{}).View("n1").Myself != "" || (ClusterRole{Slots: "x"}).View("n1").Myself != "" {
		t.Error("there is a view where nothing is remembered")
	}
}

func TestSameStartHasTheSameNodes(t *testing.T) {
	t.Parallel()
	one, other := shardView("n1", "n1", "n2"), shardView("n1", "n2", "n1")
	with := func(v nodesconf.View) Step { return Step{Nodes: &v} }
	if !with(one).SameStart(with(one)) || with(one).SameStart(with(other)) || with(one).SameStart(Step{}) || (Step{}).SameStart(with(one)) {
		t.Error("a start does not go by its nodes.conf")
	}
}
