package machinetest

import (
	"context"
	"strconv"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// SlotKeys has one key for each slot, in their order.
func SlotKeys() []string {
	keys := make([]string, fleet.SlotCount)
	for n, left := 0, len(keys); left > 0; n++ {
		key := "k" + strconv.Itoa(n)
		if slot := fleet.SlotOf(key); keys[slot] == "" {
			keys[slot] = key
			left--
		}
	}
	return keys
}

// Fill adds one to a counter in every slot, by an application's client, and fails the test where one does not
// hold what was written before. When it returns the replicas that run have it all.
func (c *Cluster) Fill(ctx context.Context, t testing.TB) {
	t.Helper()
	o := &goredis.ClusterOptions{Password: c.password, Dialer: c.Lab.Dial}
	for _, s := range c.Masters(ctx, t) {
		o.Addrs = append(o.Addrs, s.Addr())
	}
	client := goredis.NewClusterClient(o)
	defer func() { _ = client.Close() }()
	keys := SlotKeys()
	// Not INCR: the client sends again what got no answer.
	replies := make([]*goredis.StringCmd, len(keys))
	_, _ = client.Pipelined(ctx, func(p goredis.Pipeliner) error { // each reply has its error
		for slot, key := range keys {
			replies[slot] = p.Get(ctx, key)
		}
		return nil
	})
	for slot, reply := range replies {
		if c.round > 0 && reply.Val() != strconv.Itoa(c.round) {
			t.Fatalf("%s in slot %d is %q (%v), want %d", keys[slot], slot, reply.Val(), reply.Err(), c.round)
		}
	}
	c.round++
	_, err := client.Pipelined(ctx, func(p goredis.Pipeliner) error {
		for _, key := range keys {
			p.Set(ctx, key, c.round, 0)
		}
		return nil
	})
	check(t, err)
	for i, master := range c.Masters(ctx, t) {
		c.copied(ctx, t, master, c.Shards[i])
	}
}

// copied waits until those of the seats that run have come as far as their master is now.
func (c *Cluster) copied(ctx context.Context, t testing.TB, master Seat, seats []Seat) {
	t.Helper()
	offset := func(s Seat) int {
		says, err := c.Info(ctx, s, "INFO", "replication")
		check(t, err)
		return number(t, says["master_repl_offset"])
	}
	want := offset(master)
	for _, s := range seats {
		Eventually(ctx, t, keepsLimit, s.String()+" has all that was written", func() bool { return !s.Node.On() || offset(s) >= want })
	}
}
