package relay_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// TestExpiredLeaseHoldsOneShard checks what waits for a master's lease, and that a client that leaves takes its write
// along.
func TestExpiredLeaseHoldsOneShard(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	c, everywhere, leaves := r.client(), r.client(), r.client()
	c.Want("SET b 1", "+OK")
	r.route.Leases = map[fleet.Addr]time.Time{servers[0].Addr: time.Now(), servers[1].Addr: time.Now().Add(time.Hour)}
	r.SetRoute(r.route)
	r.catchUp()
	leaves.Send("INCR b")
	everywhere.Send(`FUNCTION FLUSH`)
	everywhere.Waits()
	for _, step := range [][]string{{"INCR c", ":1"}, {"INCR a", ":1"}, {"MGET a b c", "[1 1 1]"}, {"DBSIZE", ":3"},
		{"SCRIPT KILL", "-NOTBUSY…"}, {"XREAD BLOCK 1 STREAMS {b}s $", "nil"}, {"WATCH b", "+OK"}, {"UNWATCH", "+OK"}} {
		c.Want(step[0], step[1])
	}
	r.catchUp()
	leaves.Waits()
	leaves.Close()
	waittest.For(t, waittest.Limit, "the client has left", func() bool { return r.Stats().Clients == 2 })
	r.route.Leases = nil
	r.SetRoute(r.route)
	everywhere.Gets("+OK")
	c.Want("GET b", "1")
}

func TestHeldWriteFailsWithItsReason(t *testing.T) {
	t.Parallel()
	master := proxytest.Cluster(t, 1)[0]
	r := newRigFor(t, master, relay.Options{Cluster: true, Limits: relay.Limits{Wait: time.Millisecond}})
	r.route.Shards = []relay.Shard{{Master: master.Addr, Slots: fleet.Slots{{Last: fleet.SlotCount - 1}}}}
	r.route.Leases = map[fleet.Addr]time.Time{master.Addr: time.Now()}
	r.SetRoute(r.route)
	c := proxytest.Connect(t, r.Writes)
	waittest.For(t, waittest.Limit, "the login is checked within the wait", func() bool { return c.Do("AUTH "+proxytest.Password) == "+OK" })
	c.Want("INCR n", "-MASTERDOWN redfleet proxy: the command was not sent, because no server was available in time ("+
		master.Addr.String()+": "+relay.NotConfirmed+")")
}
