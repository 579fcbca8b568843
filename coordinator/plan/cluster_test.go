package plan_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// rested applies one plan and fails the test unless the next plan is empty.
func rested(t *testing.T, state fleet.State) fleet.State {
	t.Helper()
	state = carryOut(state, plan.Next(state, counter()))
	if p := plan.Next(state, counter()); !p.Empty() {
		t.Fatalf("it does not come to rest: %+v", p)
	}
	return state
}

func goalOfMember(state fleet.State, member fleet.ShardMember) (g fleet.InstanceGoal) {
	for _, i := range state.Goals[member.Node].Instances {
		if i.ID == member.Instance(at.Group) {
			if g.ID != "" {
				return fleet.InstanceGoal{}
			}
			g = i
		}
	}
	return g
}

func TestClusterIsPlacedOnce(t *testing.T) {
	state := at.FreshCluster(3, 3, 1)
	state.Spec.Spec.Groups[0].Config = fleet.Directives{"maxmemory": {"1gb"}}
	at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Engines[0].Version = "6.2.6" })
	if p := plan.Next(state, counter()); !p.Empty() {
		t.Fatalf("with an engine that runs no cluster: %+v", p)
	}
	at.AddNode(state, "n3")
	if p := plan.Next(state, counter()); len(p.Create) != 1 || !p.Create[0].Fresh || len(p.Events) != 1 {
		t.Fatalf("the first plan is %+v", p)
	}
	state = rested(t, state)
	for _, shard := range at.Layout(state).Shards {
		for _, member := range shard.Members {
			g := goalOfMember(state, member)
			if g.Cluster.ID != member.ID || g.Addr != at.MemberAddr(member) || g.Seed.Master != at.MemberAddr(shard.Members[0]) || len(g.Servers) != 2 ||
				g.Servers[1].ID != shard.Members[1].ID || g.Config.Value("maxmemory") != "1gb" || g.Adopted != nil || member.Host != "" {
				t.Errorf("%+v has the goal %+v", member, g)
			}
		}
	}
}

func TestOnlyTheLayoutChangesAClustersGoals(t *testing.T) {
	state := rested(t, at.HealthyCluster(3, 3, 1))
	deployed := state.Spec.Spec.Groups[0]
	at.KillNode(state, "n1")
	at.MoveMaster(state, at.ShardMember(state, 1, 1))
	g := &state.Spec.Spec.Groups[0]
	g.Shards, g.Port, g.Nodes, g.OnCrash = 5, 7000, []string{"n7"}, fleet.OnCrashRestart
	if p := plan.Next(state, counter()); !p.Empty() {
		t.Errorf("the plan is %+v", p)
	}
	if got := plan.DeployedSpecs(state)[at.Group]; got.Shards != 3 || got.Port != deployed.Port || !slices.Equal(got.Nodes, deployed.Nodes) || got.OnCrash != "" {
		t.Errorf("it is made as %+v", got)
	}
	at.Layout(state).Replicas = 2
	if got := plan.DeployedSpecs(state)[at.Group].Copies(); got != 3 {
		t.Errorf("it is on its way to %d copies", got)
	}
	at.EditGroup(state, func(g *fleet.Group) { g.Cluster = nil })
	if got := plan.DeployedSpecs(state)[at.Group]; got.Shards != 3 {
		t.Errorf("by its goals alone it is made as %+v", got)
	}
}

func TestMemberThatIsGoneIsStopped(t *testing.T) {
	state := rested(t, at.HealthyCluster(3, 3, 1))
	gone, stays := at.ShardMember(state, 1, 1), at.ShardMember(state, 2, 0)
	others := goalOfMember(state, gone)
	others.ID, others.Group, others.GroupID = "redis-other-6380", "other", "another"
	goal := state.Goals[gone.Node]
	goal.Instances = append(goal.Instances, others)
	state.Goals[gone.Node] = goal
	at.Layout(state).Shards[0].Members = at.Layout(state).Shards[0].Members[:1]
	state = rested(t, state)
	if g := goalOfMember(state, gone); g.Assigned != fleet.Held || !g.Removed || !g.Cluster.Left {
		t.Errorf("the removed member has %+v", g)
	}
	if g := goalOfMember(state, stays); g.Assigned != fleet.Running || len(g.Cluster.Members()) != 5 || len(state.Goals[gone.Node].Instances) != 3 {
		t.Errorf("its node has %+v", state.Goals[gone.Node])
	}
}

func TestClusterWhoseGoalsCannotBeCreated(t *testing.T) {
	for name, change := range map[string]func(fleet.State){
		"a record without a layout":   func(state fleet.State) { at.EditGroup(state, func(g *fleet.Group) { g.Cluster = nil }) },
		"a member on an unknown node": func(state fleet.State) { at.Layout(state).Shards[0].Members[1].Node = "n9" },
	} {
		state := rested(t, at.HealthyCluster(3, 3, 1))
		change(state)
		if p := plan.Next(state, counter()); !p.Empty() {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestClusterAnnouncesNames(t *testing.T) {
	state := at.HealthyCluster(3, 3, 1)
	name := func(reported string) string {
		at.Edit(state, "n1", func(r *fleet.ReportRecord) { r.Report.Hostname = reported })
		state = rested(t, state)
		member, _ := goalOfMember(state, at.ShardMember(state, 1, 0)).Cluster.Own()
		return member.Host + " " + member.Hostname
	}
	got := []string{name("one")}
	at.Layout(state).Cluster.Announce = fleet.AnnounceHostname
	got = append(got, name("one"), name(""), name("uno"))
	if d := cmp.Diff([]string{"10.0.0.1 ", "10.0.0.1 one", "10.0.0.1 one", "10.0.0.1 uno"}, got); d != "" {
		t.Error(d)
	}
}

// TestMemberArrives checks that a shard member at a new address waits for the nodes of all shards.
func TestMemberArrives(t *testing.T) {
	state := rested(t, at.HealthyCluster(6, 3, 1))
	member, far := at.ShardMember(state, 1, 1), at.ShardMember(state, 3, 0)
	at.KillNode(state, member.Node)
	at.Edit(state, member.Node, func(r *fleet.ReportRecord) { r.Report.Address = "10.0.0.99" })
	state = carryOut(state, plan.Next(state, counter()))
	for _, late := range []bool{true, false} {
		for node := range state.Reports {
			at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Epoch = state.Goals[node].Epoch })
		}
		at.At(state, far).Renumbers = late
		state = rested(t, state)
		if g := goalOfMember(state, member); g.Addr.Host != "10.0.0.99" || g.Arrived.IsZero() == late {
			t.Errorf("another shard is late: %v; the goal is %+v", late, g)
		}
	}
}

func TestClusterIsAdopted(t *testing.T) {
	state := adopttest.Cluster(7000)
	state.Groups, state.Goals = map[string]fleet.Group{}, map[string]fleet.Goal{}
	found := adopt.Find(state, adopt.Ask{Fleet: at.Fleet, Group: at.Group})
	spec := adopt.Record(nil, at.Fleet, found, "sealed")
	state.Spec = &spec
	state = rested(t, state)
	if d := cmp.Diff(found.Layout, at.Layout(state)); d != "" || found.Layout == nil {
		t.Fatal(found.Refused, d)
	}
	replica := fleet.ShardMember{Node: "n1", Port: 7001}
	at.Edit(state, "n1", func(r *fleet.ReportRecord) {
		r.Report.Instances = []fleet.InstanceReport{{GroupID: state.Groups[at.Group].ID, Kind: fleet.KindRedis, Addr: adopttest.Addr("1", 7001), Moved: true, State: fleet.Running}}
	})
	state = rested(t, state)
	for _, member := range at.Layout(state).Members() {
		g := goalOfMember(state, member)
		if g.Seed != nil || g.Adopted.Unit != "redis-server@"+member.Name()[3:]+".service" || g.Adopted.Nodes == "" || g.Adopted.Moved != (member.Name() == replica.Name()) {
			t.Errorf("%s has %+v, from %+v", member.Name(), g, g.Adopted)
		}
	}
}

// TestAdoptedClusterKeepsItsHostNames has agents without announce_hostname.
func TestAdoptedClusterKeepsItsHostNames(t *testing.T) {
	state := adopttest.Cluster(7000)
	state.Groups, state.Goals = map[string]fleet.Group{}, map[string]fleet.Goal{}
	for node, r := range state.Reports {
		for i := range r.Report.Foreign {
			u := &r.Report.Foreign[i]
			u.Redis.Cluster.Hostname, u.Refused = "kv-"+node, []string{fleet.NeedsClusterNameAdoption}
		}
	}
	found := adopt.Find(state, adopt.Ask{Fleet: at.Fleet, Group: at.Group})
	if len(found.Refused) > 0 || found.Spec.Cluster.Announce != fleet.AnnounceHostname {
		t.Fatal(found.Refused, found.Spec.Cluster)
	}
	spec := adopt.Record(nil, at.Fleet, found, "sealed")
	state.Spec = &spec
	state = rested(t, state)
	for _, member := range found.Layout.Members() {
		if own, _ := goalOfMember(state, member).Cluster.Own(); own.Hostname != "kv-"+member.Node {
			t.Errorf("%s announces %q", member.Name(), own.Hostname)
		}
	}
}
