//go:build long

package cluster

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestClusterEveryChangeLong checks that every change takes effect on the servers and loses no
// acknowledged write.
func TestClusterEveryChangeLong(t *testing.T) {
	t.Parallel()
	keys, large, size, pause := 5000, 2, 1<<20, 5*time.Millisecond
	if fleettest.Full() {
		keys, large, size, pause = 200000, 4, 50<<20, 0
	}
	const group = `nodes = ["n1", "n2", "n3", "n4", "n5", "n6"]` + "\ninstances = 2\n"
	s := newSite(t, 6, group)
	app := s.application(keys, large, size, pause)

	app.during("scale-3-4", anyKey, func() { s.do("cluster scale main --shards 4") })
	s.checkLayout(8, 4)
	app.during("scale-4-6", anyKey, func() {
		spec := s.spec(group + "shards = 6")
		if plan := s.Run("plan", spec); !strings.Contains(plan, "moves data") {
			t.Errorf("the plan does not mention that data moves:\n%s", plan)
		}
		s.do("apply " + spec)
		s.Run("plan", spec, "--detailed-exitcode")
	})
	s.checkLayout(12, 6)
	app.during("scale-6-3", anyKey, func() { s.do("cluster scale main --shards 3") })
	s.checkLayout(6, 3)

	var hot []int
	slots := s.view(s.Cluster().Shards[0].Master).Self().Slots.Lowest(2000)
	for i, e := range app.entries[:keys] {
		if slots.Has(fleet.SlotOf(e.name)) {
			hot = append(hot, i)
		}
	}
	app.during("rebalance", func(int) int { return hot[rand.IntN(len(hot))] }, func() { s.do("cluster rebalance main --by load --sample 5s") })
	for _, shard := range s.Cluster().Shards {
		own := s.view(shard.Master).Self().Slots
		others := slices.DeleteFunc(slices.Clone(hot), func(i int) bool { return !own.Has(fleet.SlotOf(app.entries[i].name)) })
		if share := float64(3*len(others)) / float64(len(hot)); share < 0.9 || share > 1.1 {
			t.Errorf("shard %d has %.2f of its share of the hot keys", shard.Number, share)
		}
	}

	before := s.runIDs()
	app.during("restart", anyKey, func() { s.do("restart main --soak 1s") })
	for addr, id := range s.runIDs() {
		if before[addr] == id {
			t.Errorf("%s was not restarted", addr)
		}
	}
	app.during("failover", anyKey, func() {
		for n := range 3 {
			s.Run("verify", "--wait")
			shard := s.Cluster().Shards[n]
			if s.Run("failover", "main", "--shard", strconv.Itoa(shard.Number), "--yes"); !s.view(shard.Master).Self().Replica {
				t.Errorf("%s is still the master of shard %d", shard.Master.Addr, shard.Number)
			}
		}
	})
}

// TestClusterMembershipLong checks scaling out, replacing a dead node, removing a shard, and
// refusing invalid changes.
func TestClusterMembershipLong(t *testing.T) {
	t.Parallel()
	const group = `nodes = ["n1", "n2", "n3"]` + "\ninstances = 2\ncluster = { node_timeout = \"2s\" }\n"
	s := newSite(t, 5, group)
	app := s.application(2000, 0, 0, 10*time.Millisecond)
	for line, words := range map[string]string{
		"cluster scale main --shards 2":              "needs at least 3",
		"cluster scale main --replicas 3":            "need 4 separate nodes",
		"cluster scale main --shards 6":              "do not fit",
		"cluster scale main --nodes n1,n2,n3,n9":     "no agent is reporting from n9",
		"cluster remove main 2":                      "still owns 5461 slots",
		"cluster move main --slots 0-5460 --to 2":    "fewer than 3 masters",
		"cluster move main --slots 1 --to 9":         "no shard 9",
		"node remove n3":                             "3 nodes or more",
		"apply " + s.spec(group+`service = "other"`): "cannot change while the cluster is serving",
	} {
		s.Fails(words, append(strings.Fields(line), "--yes")...)
	}

	app.during("scale-out", anyKey, func() { s.do("cluster scale main --shards 4 --nodes n1,n2,n3,n4") })
	s.checkLayout(8, 4)

	s.powerOff(3)
	s.WaitFor(time.Minute, "masters elsewhere", func(a fleet.Assessment) bool {
		return a.State == fleet.GroupDegraded && !slices.ContainsFunc(a.Shards, func(s fleet.ShardStatus) bool { return s.Master == nil || s.Master.Node == "n3" })
	})
	app.client.ReloadState(t.Context()) // otherwise the client retries the dead node for up to a minute
	app.during("replace-dead", anyKey, func() { s.do("node remove n3 --replace-with n5") })
	s.checkLayout(8, 4)

	app.during("shard-less", anyKey, func() {
		s.do("cluster move main --to 1 --slots " + s.view(s.Cluster().Shards[1].Master).Self().Slots.String())
		s.do("cluster remove main 2")
		s.do("cluster rebalance main --by memory")
		s.do("cluster rebalance main")
	})
	s.checkLayout(6, 3)
	if fleettest.Full() {
		app.during("replicas-1-2", anyKey, func() { s.do("cluster scale main --replicas 2 --instances 3") })
		s.checkLayout(9, 3)
		app.during("taken-over", anyKey, func() {
			s.Run("cluster", "scale", "main", "--shards", "4", "--keys-per-second", "20", "--yes")
			s.WaitFor(time.Minute, "some slots moved", func(a fleet.Assessment) bool { return len(a.Shards) == 4 && len(a.Shards[3].Slots) > 0 })
			s.do("cluster scale main --shards 3 --replicas 1 --instances 2")
		})
		s.checkLayout(6, 3)
	}
	app.during("node-less", anyKey, func() { s.do("node remove " + s.Cluster().Shards[0].Master.Node) })
	s.checkLayout(6, 3)
}
