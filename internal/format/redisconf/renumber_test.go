package redisconf_test

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// TestRenumber swaps the addresses a and b of n1 and n2, and moves n3 from c to d, the address of a
// removed node. The master is n2.
func TestRenumber(t *testing.T) {
	g := fleet.InstanceGoal{Addr: fleet.Addr{Host: "b", Port: 2}, Monitor: &fleet.Monitor{MasterName: "m"}}
	for i, host := range []string{"b", "a", "d"} {
		g.Servers = append(g.Servers, fleet.Member{Addr: fleet.Addr{Host: host, Port: 1}})
		g.Sentinels = append(g.Sentinels, fleet.Member{Addr: fleet.Addr{Host: host, Port: 2}, ID: "id" + string(rune('1'+i))})
	}
	const kept = "# a remark\nsentinel myid id1\nsentinel current-epoch 9\nsentinel config-epoch m 8\nsentinel leader-epoch m 9\nsentinel monitor other b 1 2\n"
	for name, tc := range map[string]struct {
		kind          fleet.Kind
		before, after string
	}{
		"a replica":              {fleet.KindRedis, "replicaof b 1\nhz 10\n", "replicaof a 1\nhz 10\n"},
		"of another since":       {fleet.KindRedis, "replicaof d 1\n", "replicaof d 1\n"},
		"a master":               {fleet.KindRedis, "hz 10\n", "hz 10\n"},
		"a sentinel of no group": {fleet.KindSentinel, kept, kept},
		"a sentinel": {fleet.KindSentinel,
			kept + "sentinel announce-ip a\nsentinel monitor m b 1 2\nsentinel known-replica m a 1\nsentinel known-replica m c 1\n" +
				"sentinel known-sentinel m b 2 id2\nsentinel known-sentinel m c 2 id3\nsentinel known-sentinel m d 2 left\nsentinel known-sentinel m x 2 ghost\n",
			kept + "sentinel announce-ip b\nsentinel monitor m a 1 2\nsentinel known-replica m b 1\nsentinel known-replica m d 1\n" +
				"sentinel known-sentinel m x 2 ghost\nsentinel known-sentinel m a 2 id2\nsentinel known-sentinel m d 2 id3\n"},
	} {
		f, err := redisconf.Parse([]byte(tc.before))
		if g.Kind = tc.kind; err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if f.Renumber(&g, fleet.Addr{Host: "b", Port: 1}, fleet.Addr{Host: "a", Port: 1}); string(f.Bytes()) != tc.after {
				t.Errorf("%s:\n%s", name, f.Bytes())
			}
		}
	}
}
