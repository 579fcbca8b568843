package drill_test

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func TestShard(t *testing.T) {
	w := at.HealthyCluster(3, 3, 1)
	a := assess.Group(w, at.Group)
	for number := range 5 {
		target, found := drill.ShardOf(w, a, "shop", number, drill.Kill)
		if found != (number > 0 && number < 4) || found && (len(target.Servers) != 2 || len(target.Shard.Cluster) != 6 || target.Servers[0].ID != at.Seat(w, number, 0).ID ||
			!a.Shards[number-1].Slots.Has(fleet.SlotOf(target.Shard.Tag))) {
			t.Errorf("shard %d: %v, %+v", number, found, target)
		}
	}
	target, _ := drill.ShardOf(w, a, "shop", 2, drill.Kill)
	names := func(n int, follows string) nodesconf.View {
		return nodesconf.View{Myself: "x", Nodes: []nodesconf.Node{{ID: "x", Follows: follows}, {ID: target.Servers[n].ID, Slots: a.Shards[1].Slots}}}
	}
	judge := func(want string, f drill.Facts, force []string, views ...nodesconf.View) {
		t.Helper()
		j := drill.CheckShard(target, f, views, force)
		got := j.Master.Node
		for _, r := range j.Refused() {
			got = fmt.Sprint(got, " ", r.Name)
		}
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	follower := names(1, target.Servers[1].ID)
	judge("n3", drill.Facts{}, nil, names(0, ""), names(1, ""), follower)
	judge(" master", drill.Facts{}, nil, names(0, ""), follower)
	judge("n2 request replica", drill.Facts{OpenRequests: []string{"a scale"}}, nil, names(0, ""))
	a.Checks = []fleet.Check{{Name: "bus"}}
	bad := drill.Facts{Verdict: fleetstatus.New(w, []fleet.Assessment{a})}
	judge("n3 bus", bad, nil, follower)
	judge("n3", bad, []string{"bus"}, follower)

	a.Shards[0].Slots = fleet.SlotsOf(1469) // the slot with the highest numeric tag
	if last, _ := drill.ShardOf(w, a, "shop", 1, drill.Kill); fleet.SlotOf(last.Shard.Tag) != 1469 {
		t.Errorf("the tag %q is not in slot 1469", last.Shard.Tag)
	}
	a.Shards[0].Slots, w.Control = nil, nil
	if _, found := drill.ShardOf(w, a, "shop", 2, drill.Kill); found {
		t.Error("found without goals")
	}
	if _, found := drill.ShardOf(at.HealthyCluster(3, 3, 1), a, "shop", 1, drill.Kill); found {
		t.Error("found without slots")
	}
}
