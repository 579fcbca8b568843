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
func rested(t *testing.T, w fleet.State) fleet.State {
	t.Helper()
	w = carryOut(w, plan.Next(w, counter()))
	if p := plan.Next(w, counter()); !p.Empty() {
		t.Fatalf("it does not come to rest: %+v", p)
	}
	return w
}

func goalOfSeat(w fleet.State, seat fleet.ShardMember) (g fleet.InstanceGoal) {
	for _, i := range w.Goals[seat.Node].Instances {
		if i.ID == seat.Instance(at.Group) {
			if g.ID != "" {
				return fleet.InstanceGoal{}
			}
			g = i
		}
	}
	return g
}

func TestClusterIsPlacedOnce(t *testing.T) {
	w := at.FreshCluster(3, 3, 1)
	w.Spec.Spec.Groups[0].Config = fleet.Directives{"maxmemory": {"1gb"}}
	at.Edit(w, "n3", func(r *fleet.ReportRecord) { r.Report.Cores = 0 })
	if p := plan.Next(w, counter()); !p.Empty() {
		t.Fatalf("with an agent that runs no cluster: %+v", p)
	}
	at.AddNode(w, "n3")
	if p := plan.Next(w, counter()); len(p.Create) != 1 || !p.Create[0].Fresh || len(p.Events) != 1 {
		t.Fatalf("the first plan is %+v", p)
	}
	w = rested(t, w)
	for _, shard := range at.Layout(w).Shards {
		for _, seat := range shard.Seats {
			g := goalOfSeat(w, seat)
			if g.Cluster.ID != seat.ID || g.Addr != at.SeatAddr(seat) || g.Seed.Master != at.SeatAddr(shard.Seats[0]) || len(g.Servers) != 2 ||
				g.Servers[1].ID != shard.Seats[1].ID || g.Config.Value("maxmemory") != "1gb" || g.Adopted != nil || seat.Host != "" {
				t.Errorf("%+v has the goal %+v", seat, g)
			}
		}
	}
}

func TestOnlyTheLayoutChangesAClustersGoals(t *testing.T) {
	w := rested(t, at.HealthyCluster(3, 3, 1))
	made := w.Spec.Spec.Groups[0]
	at.KillNode(w, "n1")
	at.MoveMaster(w, at.Seat(w, 1, 1))
	g := &w.Spec.Spec.Groups[0]
	g.Shards, g.Port, g.Nodes, g.OnCrash = 5, 7000, []string{"n7"}, fleet.OnCrashRestart
	if p := plan.Next(w, counter()); !p.Empty() {
		t.Errorf("the plan is %+v", p)
	}
	if got := plan.Made(w)[at.Group]; got.Shards != 3 || got.Port != made.Port || !slices.Equal(got.Nodes, made.Nodes) || got.OnCrash != "" {
		t.Errorf("it is made as %+v", got)
	}
	at.Layout(w).Replicas = 2
	if got := plan.Made(w)[at.Group].Copies(); got != 3 {
		t.Errorf("it is on its way to %d copies", got)
	}
	at.EditGroup(w, func(g *fleet.Group) { g.Cluster = nil })
	if got := plan.Made(w)[at.Group]; got.Shards != 3 {
		t.Errorf("by its goals alone it is made as %+v", got)
	}
}

func TestSeatThatIsGoneIsStopped(t *testing.T) {
	w := rested(t, at.HealthyCluster(3, 3, 1))
	gone, stays := at.Seat(w, 1, 1), at.Seat(w, 2, 0)
	others := goalOfSeat(w, gone)
	others.ID, others.Group, others.GroupID = "redis-other-6380", "other", "another"
	goal := w.Goals[gone.Node]
	goal.Instances = append(goal.Instances, others)
	w.Goals[gone.Node] = goal
	at.Layout(w).Shards[0].Seats = at.Layout(w).Shards[0].Seats[:1]
	w = rested(t, w)
	if g := goalOfSeat(w, gone); g.Assigned != fleet.Held || !g.Removed || !g.Cluster.Left {
		t.Errorf("the seat that is gone has %+v", g)
	}
	if g := goalOfSeat(w, stays); g.Assigned != fleet.Running || len(g.Cluster.Members()) != 5 || len(w.Goals[gone.Node].Instances) != 3 {
		t.Errorf("its node has %+v", w.Goals[gone.Node])
	}
}

func TestClusterWhoseGoalsCannotBeMade(t *testing.T) {
	for name, change := range map[string]func(fleet.State){
		"a record without a layout": func(w fleet.State) { at.EditGroup(w, func(g *fleet.Group) { g.Cluster = nil }) },
		"a seat on an unknown node": func(w fleet.State) { at.Layout(w).Shards[0].Seats[1].Node = "n9" },
	} {
		w := rested(t, at.HealthyCluster(3, 3, 1))
		change(w)
		if p := plan.Next(w, counter()); !p.Empty() {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestClusterAnnouncesNames(t *testing.T) {
	w := at.HealthyCluster(3, 3, 1)
	name := func(reported string) string {
		at.Edit(w, "n1", func(r *fleet.ReportRecord) { r.Report.Hostname = reported })
		w = rested(t, w)
		seat, _ := goalOfSeat(w, at.Seat(w, 1, 0)).Cluster.Own()
		return seat.Host + " " + seat.Hostname
	}
	got := []string{name("one")}
	at.Layout(w).Cluster.Announce = fleet.AnnounceHostname
	got = append(got, name("one"), name(""), name("uno"))
	if d := cmp.Diff([]string{"10.0.0.1 ", "10.0.0.1 one", "10.0.0.1 one", "10.0.0.1 uno"}, got); d != "" {
		t.Error(d)
	}
}

// TestSeatArrives checks that a shard member at a new address waits for the nodes of all shards.
func TestSeatArrives(t *testing.T) {
	w := rested(t, at.HealthyCluster(6, 3, 1))
	seat, far := at.Seat(w, 1, 1), at.Seat(w, 3, 0)
	at.KillNode(w, seat.Node)
	at.Edit(w, seat.Node, func(r *fleet.ReportRecord) { r.Report.Address = "10.0.0.99" })
	w = carryOut(w, plan.Next(w, counter()))
	for _, late := range []bool{true, false} {
		for node := range w.Reports {
			at.Edit(w, node, func(r *fleet.ReportRecord) { r.Report.Epoch = w.Goals[node].Epoch })
		}
		at.At(w, far).Renumbers = late
		w = rested(t, w)
		if g := goalOfSeat(w, seat); g.Addr.Host != "10.0.0.99" || g.Arrived.IsZero() == late {
			t.Errorf("another shard is late: %v; the goal is %+v", late, g)
		}
	}
}

func TestClusterIsAdopted(t *testing.T) {
	w := adopttest.Cluster(7000)
	w.Groups, w.Goals = map[string]fleet.Group{}, map[string]fleet.Goal{}
	found := adopt.Find(w, adopt.Ask{Fleet: at.Fleet, Group: at.Group})
	spec := adopt.Record(nil, at.Fleet, found, "sealed")
	w.Spec = &spec
	w = rested(t, w)
	if d := cmp.Diff(found.Layout, at.Layout(w)); d != "" || found.Layout == nil {
		t.Fatal(found.Refused, d)
	}
	replica := fleet.ShardMember{Node: "n1", Port: 7001}
	at.Edit(w, "n1", func(r *fleet.ReportRecord) {
		r.Report.Instances = []fleet.InstanceReport{{GroupID: w.Groups[at.Group].ID, Kind: fleet.KindRedis, Addr: adopttest.Addr("1", 7001), Moved: true, State: fleet.Running}}
	})
	w = rested(t, w)
	for _, seat := range at.Layout(w).Members() {
		g := goalOfSeat(w, seat)
		if g.Seed != nil || g.Adopted.Unit != "redis-server@"+seat.Name()[3:]+".service" || g.Adopted.Nodes == "" || g.Adopted.Moved != (seat.Name() == replica.Name()) {
			t.Errorf("%s has %+v, from %+v", seat.Name(), g, g.Adopted)
		}
	}
}
