package scaling_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
)

// shown formats p as each shard's slot counts before and after, and its added and removed
// instances.
func shown(p scaling.Plan) string {
	out := slices.Concat(p.Refused, p.Warnings)
	for _, s := range p.Shards {
		text := fmt.Sprintf("%d>%d", s.Slots.Count(), s.Then.Count())
		for _, name := range s.Come {
			text += " +" + name
		}
		for _, name := range s.Go {
			text += " -" + name
		}
		out = append(out, text+map[bool]string{true: " failover"}[s.Failover]+map[bool]string{true: " leaves"}[s.Leaves])
	}
	return strings.Join(out, ", ")
}

func config(name, value string) fleet.Directives { return fleet.Directives{name: {value}} }

func TestPlans(t *testing.T) {
	const four, same = "5461>4096, 5461>4096, 5462>4096, 0>4096", "5461>5461, 5461>5461, 5462>5462"
	const full = "the instances do not fit on the nodes: "
	each := func(f *fixture, edit func(*fleet.Report)) {
		for node := range f.state.Reports {
			f.report(node, edit)
		}
	}
	addNeighbour := func(f *fixture, g fleet.InstanceGoal) {
		for node, goal := range f.state.Goals {
			goal.Instances = append(goal.Instances, g)
			f.state.Goals[node] = goal
		}
	}
	newcomer := func(f *fixture, edit func(*fleet.Report)) {
		at.AddNode(f.state, "n7")
		f.report("n7", edit)
		f.spec().Nodes[0], f.spec().Shards = "n7", 3
	}
	cores := func(f *fixture, n int) { each(f, func(r *fleet.Report) { r.Cores = n }) }
	replicas := func(f *fixture, n int) { f.spec().Shards, f.spec().Replicas = 3, &n }
	const replaced = "5461>5461 +n7:6379 -n1:6379 failover, 5461>5461, 5462>5462"
	for name, c := range map[string]struct {
		edit func(*fixture)
		want string
	}{
		"a shard more":   {func(*fixture) {}, four + " +n4:6380 +n5:6380"},
		"nothing":        {func(f *fixture) { f.spec().Shards, f.spec().Config = 3, config("maxmemory", "1gb") }, same},
		"the port stays": {func(f *fixture) { f.spec().Port = 1 }, four + " +n4:6380 +n5:6380"},
		"no replicas": {func(f *fixture) {
			replicas(f, 0)
			at.MoveMaster(f.state, at.ShardMember(f.state, 1, 1))
			at.StopMember(f.state, at.ShardMember(f.state, 2, 0))
		}, "no running master owns slots 5461-10921; the slots to move will be recalculated once that is resolved, without replicas there is no failover: losing any node stops the cluster until the node is back, 5461>5461 -n1:6379, 0>0 -n2:6379, 5462>5462 -n6:6379"},
		"forming":   {func(f *fixture) { at.EditGroup(f.state, func(g *fleet.Group) { g.Phase = fleet.PhaseStarting }) }, "cluster main is still forming…"},
		"no layout": {func(f *fixture) { at.EditGroup(f.state, func(g *fleet.Group) { g.Cluster = nil }) }, "cluster main is still forming…"},
		"too few":   {func(f *fixture) { f.spec().Shards = 2 }, "2 is too few…"},
		"one core":  {func(f *fixture) { cores(f, 1) }, full + "n4 would run 2, but its limit is 1; each server needs a core and its maxmemory on a node that is reporting and not drained; add nodes, or set the number per node: instances = 2 (--instances 2)"},
		"two cores": {func(f *fixture) {
			cores(f, 2)
			addNeighbour(f, fleet.InstanceGoal{Kind: fleet.KindSentinel})
			addNeighbour(f, fleet.InstanceGoal{Kind: fleet.KindRedis, Removed: true})
		}, four + "…"},
		"one is another's":   {func(f *fixture) { cores(f, 2); addNeighbour(f, fleet.InstanceGoal{Kind: fleet.KindRedis}) }, full + "…"},
		"the spec allows it": {func(f *fixture) { cores(f, 1); f.spec().Instances = 2 }, four + "…"},
		"the spec allows one": {func(f *fixture) {
			at.AddNode(f.state, "n7")
			at.AddNode(f.state, "n8")
			f.spec().Nodes, f.spec().Instances = append(f.spec().Nodes, "n7", "n8"), 1
			f.report("n7", func(r *fleet.Report) { r.Zone = "z" })
			f.drain("n1")
			f.spec().Shards = 4
		}, four + " +n7:6379 +n8:6379"},
		"drained": {func(f *fixture) { f.drain("n4"); f.silence("n5") }, four + " +n6:6380 +n1:6380"},
		"all drained": {func(f *fixture) {
			f.spec().Instances = 2
			for n := range f.state.Goals {
				f.drain(n)
			}
		}, full + "n4 would run 2, but its limit is 1; a node that is drained or not reporting gets no new instances; bring it back, add nodes, or raise instances"},
		"memory for two": {func(f *fixture) { f.spec().Config = config("maxmemory", "4gb") }, four + "…"},
		"memory for one": {func(f *fixture) {
			f.spec().Config = config("maxmemory", "4gb")
			addNeighbour(f, fleet.InstanceGoal{Kind: fleet.KindRedis, Config: config("maxmemory", "1")})
		}, full + "…"},
		"memory unknown": {func(f *fixture) {
			f.spec().Config = config("maxmemory", "9gb")
			each(f, func(r *fleet.Report) { r.Memory = 0 })
		}, four + "…"},
		"Redis 6 and users": {func(f *fixture) {
			newcomer(f, func(r *fleet.Report) {
				r.Engines = []fleet.EngineReport{{Name: "redis", Version: "6.2.6"}}
			})
			f.spec().Users = []fleet.UserSpec{{Name: "shop"}}
		}, "the group has users, so it needs Redis 7.0 or Valkey, but Redis 6 is on n7…"},
		"a newcomer with TLS": {func(f *fixture) {
			newcomer(f, func(*fleet.Report) {})
			f.spec().TLS = fleet.TLSOn
		}, replaced},
		"second ports of others": {func(f *fixture) {
			addNeighbour(f, fleet.InstanceGoal{Kind: fleet.KindRedis, Addr: fleet.Addr{Port: 6000}, TLS: fleet.TLSMode{Stage: fleet.TLSOn, Shift: 380}})
			addNeighbour(f, fleet.InstanceGoal{Kind: fleet.KindSentinel, Addr: fleet.Addr{Port: 6001}, TLS: fleet.TLSMode{Stage: fleet.TLSOn, Shift: 380}})
			f.state.Spec.Spec.Groups = append(f.state.Spec.Spec.Groups, fleet.GroupSpec{Name: "other", Topology: fleet.Replication, Nodes: []string{"n4"}, Port: 5881, TLS: fleet.TLSBoth})
			f.spec().Instances = 2
		}, four + " +n4:6382 +n5:6381"},
		"its own second port": {func(f *fixture) {
			at.EditGroup(f.state, func(g *fleet.Group) { g.TLS = fleet.TLSMode{Stage: fleet.TLSBoth, Shift: 9} })
			addNeighbour(f, fleet.InstanceGoal{Addr: fleet.Addr{Port: 6389}})
		}, four + " +n4:6381 +n5:6381"},
		"taken ports": {func(f *fixture) {
			addNeighbour(f, fleet.InstanceGoal{Addr: fleet.Addr{Port: 6380}})
			addNeighbour(f, fleet.InstanceGoal{Addr: fleet.Addr{Port: 6381 - fleet.BusOffset}, Cluster: &fleet.ClusterGoal{}})
			addNeighbour(f, fleet.InstanceGoal{Addr: fleet.Addr{Port: 6386 - fleet.BusOffset}})
			each(f, func(r *fleet.Report) {
				r.HTTP, r.Foreign = "[::]:6382", []fleet.Unmanaged{{Addr: fleet.Addr{Port: 16383}}}
				r.Instances = append(r.Instances, fleet.InstanceReport{Addr: fleet.Addr{Port: 6384}})
			})
			f.state.Spec.Spec.Groups = append(f.state.Spec.Spec.Groups, fleet.GroupSpec{Name: "other", Topology: fleet.Replication, Nodes: []string{"n4"}, Port: 6385})
		}, four + " +n4:6386 +n5:6385"},
		"wants a replica":   {func(f *fixture) { f.spec().Config = config("min-replicas-to-write", "1") }, four + "…"},
		"and loses it":      {func(f *fixture) { f.spec().Config = config("min-replicas-to-write", "1"); replicas(f, 0) }, "min-replicas-to-write is 1, so a master with 0 replicas would refuse writes…"},
		"or has it not yet": {func(f *fixture) { f.spec().Config = config("min-replicas-to-write", "2"); replicas(f, 2) }, "min-replicas-to-write is 2, so a master with 1 replica…"},
		"a newcomer": {func(f *fixture) {
			newcomer(f, func(r *fleet.Report) {
				data := &fleet.Dataset{Present: true}
				r.Cores, r.Instances = 1, []fleet.InstanceReport{{Group: "other", Dataset: data}, {Group: at.Group, GroupID: at.GroupID, Dataset: data}, {Group: at.Group}, {Group: at.Group, Dataset: &fleet.Dataset{}}}
			})
			f.spec().Config = config("maxmemory", "9gb")
		}, replaced},
		"with data": {func(f *fixture) {
			newcomer(f, func(r *fleet.Report) {
				r.Instances = []fleet.InstanceReport{{ID: "x", Group: at.Group, Dataset: &fleet.Dataset{Present: true}}}
			})
		}, "n7 has data of another group with the same name in directory x: move it away first"},
		"another engine": {func(f *fixture) {
			newcomer(f, func(r *fleet.Report) { r.Engines = []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "9.9.9"}} })
		}, "n7 has redis 9.9.9, but n6 has…"},
		"a silent newcomer":  {func(f *fixture) { newcomer(f, func(*fleet.Report) {}); f.drain("n7"); f.silence("n7") }, "no agent is reporting from n7…"},
		"a drained newcomer": {func(f *fixture) { newcomer(f, func(*fleet.Report) {}); f.drain("n7") }, "n7 is drained and accepts no new instances; run redfleet undrain n7 first"},
	} {
		f := newFixture(t, 6, 3, 1)
		f.spec().Shards = 4
		c.edit(f)
		p := scaling.Scale(f.state, *f.spec())
		got := shown(p)
		if start, open := strings.CutSuffix(c.want, "…"); got != c.want && (!open || !strings.HasPrefix(got, start)) || p.Changes() != (len(p.Refused) == 0 && got != same) {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestWhichShardsLeave(t *testing.T) {
	for want, c := range map[string]struct {
		edit   func(*fixture)
		shards int
		leave  []int
	}{
		"all keys have to fit 4 shards with maxmemory 1 each; if they do not, the operation halts before it evicts any, 3276>4096, 3277>4096, 3277>4096, 3277>4096, 3277>0 -n5:6379 leaves": {func(f *fixture) { f.spec().Config = config("maxmemory", "1") }, 4, nil},
		"no running master owns slots 6553-9829; the slots to move will be recalculated once that is resolved, 3276>4096, 3277>4096, 0>1638, 3277>3277, 3277>0 -n5:6379 leaves":             {func(f *fixture) { at.StopMember(f.state, at.ShardMember(f.state, 3, 0)) }, 4, nil},
		"9830>9830, 0>0, 0>0 -n3:6379 leaves, 3277>3277, 3277>3277":                 {func(f *fixture) { f.empty(2); f.empty(3) }, 4, nil},
		"9830>9830, 0>0 -n2:6379 leaves, 0>0, 3277>3277, 3277>3277":                 {func(f *fixture) { f.empty(2); f.empty(3) }, 4, []int{2}},
		"9830>9830, 0>0 -n2:6379 leaves, 0>0 -n3:6379 leaves, 3277>3277, 3277>3277": {func(f *fixture) { f.empty(2); f.empty(3) }, 3, []int{3}},
		"6553>3277, 0>3276, 3277>3277, 3277>3277, 3277>3277":                        {func(f *fixture) { f.empty(2); at.Layout(f.state).Shards[1].Leaves = true }, 5, nil},
		"cluster main has no shard 9; its shards are 1, 2, 3, 4 and 5":              {func(f *fixture) { f.reports(1, 0).Map = "other" }, 4, []int{9}},
		"shard 2 may still own slots: no running master owns slots 3276-6552":       {func(f *fixture) { at.StopMember(f.state, at.ShardMember(f.state, 2, 0)) }, 4, []int{2}},
		"shard 2 may still own slots: n1:6379 has open slots 1":                     {func(f *fixture) { f.reports(1, 0).Open = slotsOf("1") }, 4, []int{2}},
		"shard 2 still owns 3277 slots; move them first (redfleet cluster move main --slots 3276-6552 --to SHARD), or empty and remove the last shard: redfleet cluster scale main --shards N": {func(*fixture) {}, 4, []int{2}},
	} {
		f := newFixture(t, 5, 5, 0)
		f.spec().Shards = c.shards
		c.edit(f)
		if p := scaling.Scale(f.state, *f.spec(), c.leave...); shown(p) != want || len(p.Refused) == 0 && !p.Changes() {
			t.Errorf("%s\nwant\n%s", shown(p), want)
		}
	}
}

func TestSlotsAreEvenedWhereTheLastScaleDidNotGetToThat(t *testing.T) {
	some := []fleet.SlotMove{{}}
	for _, c := range []struct {
		phase fleet.OperationPhase
		moves []fleet.SlotMove
		evens bool
	}{{fleet.OperationJoining, some, true}, {fleet.OperationMoving, some, true}, {fleet.OperationDone, some, false}, {fleet.OperationJoining, nil, false}} {
		f := newFixture(t, 6, 3, 1)
		at.MoveSlots(f.state, slotsOf("0"), 2)
		at.Layout(f.state).Request, f.state.Operations["a"] = "a", fleet.Operation{Phase: c.phase, Cluster: fleet.ClusterOperation{Moves: c.moves}}
		if p := scaling.Scale(f.state, *f.spec()); p.Changes() != c.evens || !slices.Equal(p.Shards[0].Stay, []string{"n1:6379", "n4:6379"}) {
			t.Errorf("%+v: %+v", c, p)
		}
	}
}

func TestReshard(t *testing.T) {
	for want, c := range map[string]struct {
		slots string
		to    int
		edit  func(*fixture)
	}{
		"5461>5460, 5461>5464, 5462>5460":                             {"5460-5462,16382-16383", 2, nil},
		"5461>1, 5461>10921, 5462>5462":                               {"1-5460", 2, nil},
		"fewer than 3 masters would own slots…":                       {"0-5460", 2, nil},
		"10922>10922, 0>0, 5462>5462":                                 {"0", 1, func(f *fixture) { f.empty(2) }},
		"cluster main has no shard 9…":                                {"0", 9, nil},
		"group main is not a cluster…":                                {"0", 2, func(f *fixture) { f.spec().Topology = fleet.Sentinel }},
		"the cluster is being scaled; wait for that, or complete it…": {"0", 2, func(f *fixture) { at.Layout(f.state).Shards[2].Members[1].Leaves = true }},
	} {
		f := newFixture(t, 6, 3, 1)
		if c.edit != nil {
			c.edit(f)
		}
		got := shown(scaling.Reshard(f.state, at.Group, func(o scaling.Owners) []fleet.SlotMove { return o.To(c.to, slotsOf(c.slots)) }))
		if !strings.HasPrefix(got, strings.TrimSuffix(want, "…")) {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
}

// TestEven checks that changing the shard count moves the minimum number of slots.
func TestEven(t *testing.T) {
	owners := scaling.Owners{1: fleet.AllSlots()}
	for _, stay := range []int{3, 4, 7, 7, 6, 11, 3} {
		l := &fleet.Layout{}
		for n := range 11 {
			l.Shards = append(l.Shards, fleet.Shard{Number: n + 1, Leaves: n >= stay})
		}
		moves := scaling.Even(l, owners)
		then, gained := owners.After(moves), 0
		for _, s := range l.Shards {
			has := then[s.Number].Count()
			gained += max(0, has-owners[s.Number].Count())
			if more := has - fleet.SlotCount/stay; s.Leaves && has > 0 || !s.Leaves && more != 0 && more != 1 {
				t.Errorf("of %d shards %d has %d", stay, s.Number, has)
			}
		}
		if scaling.Count(moves) != gained || slices.ContainsFunc(moves, func(m fleet.SlotMove) bool { return len(m.Slots) == 0 }) {
			t.Errorf("to %d shards: %v", stay, moves)
		}
		owners = then
	}
}

func TestBalance(t *testing.T) {
	weights := func(parts ...any) scaling.Weights {
		w := scaling.Weights{}
		for part := range slices.Chunk(parts, 2) {
			for slot := range slotsOf(part[0].(string)).All() {
				w[slot] = float64(part[1].(int))
			}
		}
		return w
	}
	owners := scaling.Owners{1: slotsOf("0-4999"), 2: slotsOf("5000-9999"), 3: slotsOf("10000-16383")}
	for want, w := range map[string]scaling.Weights{
		"[{400-699 1 2} {100-399 1 3}]":     weights("100-999", 1),
		"[]":                                weights("0-101,5000-5100,10000-10096", 1),
		"[{0-2 1 3}]":                       weights("0-102,5000-5099,10000-10096", 1),
		"[{5050-5099 2 1} {5000-5049 2 3}]": weights("5000-5199", 1, "0-49,10000-10049", 1),
		"[{10-74,139 1 3}]":                 weights("10,74,139,200-202,5000-5002", 1),
		"[{0-5 1 3}]":                       weights("0-204,5000-5202,10000-10191", 1),
		"[{0-2 1 3}] ":                      weights("0,2,100-101,5000-5001", 1),
		"[{0,2 1 3}]":                       weights("0,2", 1, "1", 4, "5000", 3),
		"[{5000-5049 2 3}]":                 weights("0", 1000, "5000-5099", 1),
		" []":                               weights("7", 1),
	} {
		if got := fmt.Sprint(owners.Balance(w)); got != strings.TrimSpace(want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestBalanceEndsNearTheMean(t *testing.T) {
	for shards := 3; shards < 9; shards++ {
		l, w := &fleet.Layout{}, scaling.Weights{}
		for n := range shards {
			l.Shards = append(l.Shards, fleet.Shard{Number: n + 1})
		}
		owners := scaling.Owners{1: fleet.AllSlots()}
		owners = owners.After(scaling.Even(l, owners))
		for slot := range 500 {
			w[shards*1300+slot] = float64(1 + slot*7%13)
		}
		for number, own := range owners.After(owners.Balance(w)) {
			if share := w.Of(own) * float64(shards) / w.Of(fleet.AllSlots()); math.Abs(share-1) > 0.05 {
				t.Errorf("shard %d of %d has %.2f of the mean", number, shards, share)
			}
		}
	}
}
