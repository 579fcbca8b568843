package observe

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestBehindWatch follows the replica r of the master m, as seen by either of them or by o, the master of another shard.
func TestBehindWatch(t *testing.T) {
	t.Parallel()
	m, r := fleet.ShardMember{ID: "m", Host: "h1", Port: 1}, fleet.ShardMember{ID: "r", Host: "h2", Port: 1}
	l := &fleet.Layout{Cluster: fleet.ClusterSpec{NodeTimeout: fleet.Duration(5 * time.Second)},
		Shards: []fleet.Shard{{Members: []fleet.ShardMember{m, r}}, {Members: []fleet.ShardMember{{ID: "o"}}}}}
	link := func(replica redis.Replica) redis.Info {
		replica.Addr = r.Addr()
		return redis.Info{Replicas: []redis.Replica{replica}}
	}
	type poll struct {
		second int
		failed string
		info   redis.Info
	}
	for name, c := range map[string]struct {
		self      string
		was, want bool
		polls     []poll
	}{
		"the master has no replica":   {"m", false, true, []poll{{}}},
		"the master is syncing it":    {"m", false, true, []poll{{info: link(redis.Replica{State: "send_bulk"})}}},
		"the master hears nothing":    {"m", false, true, []poll{{info: link(redis.Replica{State: redis.Online, Silence: 3 * time.Second})}}},
		"the master is far ahead":     {"m", false, true, []poll{{info: link(redis.Replica{State: redis.Online, LagBytes: maxLag})}}},
		"the master has it back":      {"m", true, false, []poll{{info: link(redis.Replica{State: redis.Online, Silence: time.Second})}}},
		"it reaches but cannot sync":  {"r", false, true, []poll{{}, {second: 10}}},
		"it restarts without master":  {"r", false, false, []poll{{}, {second: 7}, {8, "m", redis.Info{}}, {99, "m", redis.Info{}}}},
		"it remembers after a reboot": {"r", true, true, []poll{{}, {8, "m", redis.Info{}}, {99, "m", redis.Info{}}}},
		"it has synced":               {"r", true, false, []poll{{info: redis.Info{LinkUp: true}}}},
		"a peer sees it fail alone":   {"o", false, true, []poll{{failed: "r"}, {second: 10, failed: "r"}}},
		"a peer sees both fail":       {"o", false, false, []poll{{failed: "r"}, {second: 3, failed: "r"}, {second: 4, failed: "rm"}, {second: 99, failed: "rm"}}},
		"a peer restarts in between":  {"o", false, false, []poll{{failed: "r"}, {99, "r", redis.Info{RunID: "new"}}}},
		"a peer sees only it return":  {"o", true, true, []poll{{}, {second: 7}, {second: 8, failed: "m"}, {second: 99, failed: "m"}}},
		"a peer sees both run":        {"o", true, false, []poll{{}, {second: 10}}},
	} {
		var w behindWatch
		var ids []string
		if c.was {
			ids = []string{"r", "a former member"}
		}
		for _, p := range c.polls {
			v := nodesconf.View{Myself: c.self, Nodes: []nodesconf.Node{
				{ID: "m", Slots: fleet.SlotsOf(1)}, {ID: "r"}, {ID: "o", Slots: fleet.SlotsOf(2)}}}
			for i, n := range v.Nodes {
				v.Nodes[i].Failed, v.Nodes[i].Failing = strings.Contains(p.failed, n.ID), strings.Contains(p.failed, n.ID)
			}
			ids = w.update(ids, l, v, &p.info, time.Unix(int64(p.second), 0))
		}
		if slices.Equal(ids, []string{"r"}) != c.want || !c.want && len(ids) > 0 {
			t.Errorf("%s: behind are %q", name, ids)
		}
	}
}
