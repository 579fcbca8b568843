package switchover

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

// TestTargetOf checks that only the goal of a running server with sentinels defines the target.
func TestTargetOf(t *testing.T) {
	t.Parallel()
	members := target()
	valid := fleet.InstanceGoal{Group: "main", Kind: fleet.KindRedis, Assigned: fleet.Running, Servers: members.Servers, Sentinels: members.Sentinels,
		Monitor: &fleet.Monitor{MasterName: "main-1", Open: true, DownAfter: fleet.Duration(5 * time.Second)}}
	world := func(g fleet.InstanceGoal) fleet.State {
		return fleet.State{Goals: map[string]fleet.Goal{"n1": {Instances: []fleet.InstanceGoal{g}}}}
	}
	want := Target{Fleet: "shop", Group: "main", MasterName: "main-1", Open: true, DownAfter: 5 * time.Second,
		Servers: members.Servers, Sentinels: members.Sentinels, Owner: roles.Sentinel}
	got, ok := TargetOf(world(valid), "shop", "main")
	if diff := cmp.Diff(want, got); diff != "" || !ok {
		t.Errorf("without a spec (-want +got):\n%s", diff)
	}
	state := world(valid)
	state.Spec = &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{{Name: "main", Durability: fleet.Bounded}}}}
	if got, _ := TargetOf(state, "shop", "main"); got.Durability != string(fleet.Bounded) {
		t.Errorf("the durability of the spec is %q", got.Durability)
	}
	adopted := func(group string, kind fleet.Kind, moved bool) fleet.Goal {
		return fleet.Goal{Instances: []fleet.InstanceGoal{{GroupID: group, Kind: kind, Adopted: &fleet.Origin{Moved: moved}}}}
	}
	state = world(valid)
	state.Goals["n2"], state.Goals["n3"] = adopted(valid.GroupID, fleet.KindRedis, false), adopted(valid.GroupID, fleet.KindRedis, true)
	state.Goals["n4"], state.Goals["n5"] = adopted("another", fleet.KindRedis, false), adopted(valid.GroupID, fleet.KindSentinel, false)
	if got, _ := TargetOf(state, "shop", "main"); !slices.Equal(got.Unmoved, []string{"n2"}) {
		t.Errorf("servers under the units from which they were adopted: %q", got.Unmoved)
	}
	for name, spoil := range map[string]func(g *fleet.InstanceGoal){
		"another group":      func(g *fleet.InstanceGoal) { g.Group = "other" },
		"a sentinel":         func(g *fleet.InstanceGoal) { g.Kind = fleet.KindSentinel },
		"not to run":         func(g *fleet.InstanceGoal) { g.Assigned = fleet.Prepared },
		"without a monitor":  func(g *fleet.InstanceGoal) { g.Monitor = nil },
		"without a sentinel": func(g *fleet.InstanceGoal) { g.Sentinels = nil },
	} {
		g := valid
		spoil(&g)
		if got, ok := TargetOf(world(g), "shop", "main"); ok {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// TestNewMaster checks that a majority of all sentinels must respond and name the master.
func TestNewMaster(t *testing.T) {
	t.Parallel()
	names := func(n int) Sentinel {
		return Sentinel{Answered: true, Names: addr(n)}
	}
	silent := Sentinel{Error: "refused", Names: addr(2)}
	for name, tt := range map[string]struct {
		all  []Sentinel
		want int // 0 for none
	}{
		"all":                    {[]Sentinel{names(2), names(2), names(2)}, 2},
		"most":                   {[]Sentinel{names(1), names(2), names(2)}, 2},
		"one of three":           {[]Sentinel{names(2)}, 0},
		"one, and one is silent": {[]Sentinel{names(2), silent}, 0},
		"two name no master":     {[]Sentinel{{}, {}, names(2)}, 0},
		"each names another":     {[]Sentinel{names(1), names(2), names(3)}, 0},
		"one in TILT agrees":     {[]Sentinel{names(2), {Answered: true, Names: addr(2), Tilt: true}}, 2},
	} {
		got, ok := NewMaster(target(), tt.all)
		if ok != (tt.want > 0) || ok && got != addr(tt.want) {
			t.Errorf("%s: %v, %v", name, got, ok)
		}
	}
}

func TestSentinelPassword(t *testing.T) {
	t.Parallel()
	if got := (Target{}).SentinelPassword("secret"); got != "secret" {
		t.Errorf("got %q, want the group password", got)
	}
	if got := (Target{Open: true}).SentinelPassword("secret"); got != "" {
		t.Errorf("got %q for sentinels that require no password", got)
	}
}
