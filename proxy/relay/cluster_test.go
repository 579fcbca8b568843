package relay_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// newCluster starts a relay and three masters, which own the keys b, c and a in that order.
func newCluster(t *testing.T) (*rig, []proxytest.Server) {
	t.Helper()
	servers := proxytest.Cluster(t, 3)
	r := newRigFor(t, servers[0], relay.Options{Cluster: true})
	r.route.Shards, r.route.Servers = nil, map[fleet.Addr]fleet.Addr{}
	for i, s := range servers {
		r.route.Servers[s.Addr] = s.Addr
		r.route.Shards = append(r.route.Shards, relay.Shard{Master: s.Addr, Slots: fleet.Slots{{First: i * fleet.SlotCount / 3, Last: (i+1)*fleet.SlotCount/3 - 1}}})
	}
	r.SetRoute(r.route)
	return r, servers
}

// TestClusterAsOneServer checks that a client without cluster support works and that no command needs a redirect.
//
//suite:engines
func TestClusterAsOneServer(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	c := r.client()
	const crosses = "-CROSSSLOT Keys in request don't hash to the same slot"
	sha := c.Do(`SCRIPT LOAD "return redis.call('get', KEYS[1])"`)
	for _, step := range [][]string{
		{"MSET a 1 b 2 c 3 {a}x 4", "+OK"}, {"MGET c none a {a}x b a", "[3 nil 1 4 2 1]"}, {"EXISTS a b none a", ":3"}, {"DBSIZE", ":4"},
		{"KEYS ?", "[b c a]"}, {"EVALSHA " + sha + " 1 a", "1"}, {"EVALSHA " + sha + " 1 c", "3"}, {"SCRIPT EXISTS " + sha + " 00", "[:1 :0]"},
		{"OBJECT ENCODING a", "int"}, {"ZUNION 1 {a}z", "[]"}, {"XREAD COUNT 1 STREAMS {a}s 0", "nil"}, {"BLPOP {c}l 0.01", "nil"},
		{"RENAME a b", crosses}, {"MSETNX {a}n 1 {b}n 2", crosses}, {"MSET a", "-ERR wrong number…"}, {"SELECT 0", "+OK"}, {"READONLY", "+OK"},
		{"CLUSTER COUNTKEYSINSLOT 15495", ":2"}, {"CLUSTER FAILOVER", "-ERR redfleet proxy: CLUSTER FAILOVER must be sent directly to a server…"},
		{"MULTI", "+OK"}, {"PING", "+QUEUED"}, {"INCR a", "+QUEUED"}, {"GET {a}x", "+QUEUED"}, {"EXEC", "[+PONG :2 4]"},
		{"MULTI", "+OK"}, {"INCR a", "+QUEUED"}, {"INCR b", "+QUEUED"}, {"EXEC", crosses},
		{"WATCH c", "+OK"}, {"WATCH a", crosses}, {"GET a", "2"}, {"MULTI", "+OK"}, {"INCR c", "+QUEUED"}, {"EXEC", "[:4]"},
		{"WATCH c", "+OK"}, {"MULTI", "+OK"}, {"INCR a", "+QUEUED"}, {"EXEC", crosses},
		{"MULTI", "+OK"}, {"FLUSHDB", "-ERR redfleet proxy: this command runs on all masters…"}, {"EXEC", "-EXECABORT…"},
		{"PSUBSCRIBE __keyevent@*", "-ERR redfleet proxy: in a cluster, each master publishes…"},
		{"PSUBSCRIBE *__keyevent@0__:expired", "-ERR redfleet proxy: in a cluster…"},
		{"CLIENT TRACKING ON REDIRECT 5", "-ERR redfleet proxy…"},
		{`EVAL "redis.call('del', KEYS[1]) return redis.error_reply('TRYAGAIN locked')" 1 none`, "-TRYAGAIN locked"},
		{`EVAL "return redis.error_reply('MOVED 1 127.0.0.1:1')" 1 none`, "-MOVED 1 127.0.0.1:1"},
		{"WAIT 0 0", ":0"}, {"DEL a b none", ":2"}, {"UNLINK {a}x", ":1"}, {"RANDOMKEY", "c"}, {"FLUSHALL", "+OK"}, {"DBSIZE", ":0"}, {"RANDOMKEY", "nil"},
	} {
		c.Want(step[0], step[1])
	}
	if again := r.Stats().Resent; again > 0 || calls(servers[2], "wait") != 1 {
		t.Errorf("%d commands were sent again, and the third master was asked WAIT %d times", again, calls(servers[2], "wait"))
	}
	var keys, seen []string
	for i := range 200 {
		keys = append(keys, fmt.Sprint("k", i))
		c.Want("SET "+keys[i]+" 1", "+OK")
	}
	for cursor, first := "0", true; first || cursor != "0"; first = false {
		words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(c.Do("SCAN " + cursor)))
		cursor, seen = words[0], append(seen, words[1:]...)
	}
	if !slices.Equal(slices.Sorted(slices.Values(seen)), slices.Sorted(slices.Values(keys))) {
		t.Errorf("SCAN has found %d of %d keys", len(seen), len(keys))
	}
}

// TestClusterSlotMoves migrates a slot key by key without updating the route.
//
//suite:engines
func TestClusterSlotMoves(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	from, to, slot := servers[2], servers[0], fleet.SlotOf("a")
	migrate := func(key string) {
		from.Do("MIGRATE", to.Addr.Host, to.Addr.Port, key, 0, 5000, "AUTH", proxytest.Password)
	}
	c, subscriber, popper := r.client(), r.client(), r.client()
	c.Want("MSET a 0 {a}x 0", "+OK")
	subscriber.Want("SSUBSCRIBE a", "[ssubscribe a :1]")
	subscriber.Want("SSUBSCRIBE c", "[ssubscribe c :2]")
	popper.Send("BLPOP {a}l 0")
	r.awaitBlocked(from, 1)
	to.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", from.Do("CLUSTER", "MYID"))
	from.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", to.Do("CLUSTER", "MYID"))
	migrate("a")
	c.Send("INCR a", "INCR {a}x", "GET a", "MULTI", "INCR a", "EXEC", "INCR {a}new", "INCR a")
	c.Gets(":1", ":1", "1", "+OK", "+QUEUED", "[:2]", ":1", ":3")

	c.Send("MGET a {a}x", "INCR {a}x") // INCR overtakes MGET, so MGET is not retried
	c.Gets("-TRYAGAIN…", ":2")
	c.Send("MGET a {a}x")
	c.Waits()
	migrate("{a}x")
	c.Gets("[3 2]")

	for _, s := range servers {
		s.Do("CLUSTER", "SETSLOT", slot, "NODE", to.Do("CLUSTER", "MYID"))
	}
	c.Send(slices.Repeat([]string{"INCR a"}, 500)...)
	for n := range 500 {
		c.Gets(fmt.Sprint(":", 4+n))
	}
	c.Want("RPUSH {a}l 1", ":1")
	popper.Gets("[{a}l 1]")
	r.AwaitListeners(redistest.Timeout)
	c.Want("SPUBLISH a 1", ":1")
	subscriber.Gets("[smessage a 1]") // one at a time: messages from two masters are unordered
	c.Want("SPUBLISH c 2", ":1")
	subscriber.Gets("[smessage c 2]")
}

// TestForgedRedirectIsIgnored checks that a forged MOVED does not make the relay send the
// password to an unknown server.
func TestForgedRedirectIsIgnored(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	stranger, c := proxytest.Start(t), r.client()
	before := stranger.Info("total_connections_received")
	c.Send(fmt.Sprintf(`EVAL "return redis.error_reply('MOVED 15495 %s')" 1 a`, stranger.Addr))
	c.Waits()
	if r.client().Want("INCR a", ":1"); stranger.Info("total_connections_received") != before {
		t.Error("the relay dialed the forged address")
	}
}

// TestValuePrecedesInvalidation checks that an invalidation never overtakes the reply with the old value.
func TestValuePrecedesInvalidation(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	c := r.client()
	c.Want("HELLO 3", "%7…")
	c.Want("CLIENT TRACKING ON", "+OK")
	c.Want("MSET a 1 b old", "+OK")
	servers[2].Do("CLIENT", "PAUSE", 20000, "WRITE")
	c.Send("INCR a", "GET b")
	waittest.For(t, waittest.Limit, "b is read", func() bool { return calls(servers[0], "get") == 1 })
	servers[0].Do("SET", "b", "new")
	c.Waits()
	servers[2].Do("CLIENT", "UNPAUSE")
	c.Gets(":2", "old", ">[invalidate [b]]")
}

func TestProxiesAppearAsClusterNodes(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	peer := func(name, address string) relay.Peer {
		return relay.Peer{Name: name, Endpoints: fleet.Endpoints{Address: address}, Port: 7379, ReadPort: 8379}
	}
	r.SetPeers(peer("p2", "10.0.0.2"), []relay.Peer{peer("p1", "10.0.0.1")})
	c := r.client()
	id := c.Do("CLUSTER MYID")
	for line, parts := range map[string][]string{
		"CLUSTER SLOTS":  {"[[:0 :8191 [10.0.0.1 :7379 ", "]] [:8192 :16383 [10.0.0.2 :7379 " + id + "]]]"},
		"CLUSTER NODES":  {" 10.0.0.1:7379@0 master - 0 0 1 connected 0-8191\n", id + " 10.0.0.2:7379@0 myself,master - 0 0 2 connected 8192-16383\n"},
		"CLUSTER SHARDS": {"[slots [:8192 :16383] nodes [[id " + id + " ip 10.0.0.2 endpoint 10.0.0.2 role master health online port :7379 replication-offset :0]]]"},
	} {
		for _, part := range parts {
			if got := c.Do(line); !strings.Contains(got, part) {
				t.Errorf("%s: %q lacks %q", line, got, part)
			}
		}
	}
	proxytest.LogIn(t, r.Reads).Want("CLUSTER SLOTS", "[[:0 :8191 [10.0.0.1 :8379 …")
	c.Want("HELLO 3", "%7…")
	c.Want("CLIENT MAINT_NOTIFICATIONS ON", "+OK")
	c.Want("CLIENT SETINFO LIB-VER 1.0", "+OK")
	r.RedirectClients([]relay.Peer{peer("p1", "10.0.0.1")}, 0)
	if got := c.Next(); !strings.HasPrefix(got, ">[SMIGRATED :") || !strings.HasSuffix(got, " [[10.0.0.2:7379 10.0.0.1:7379 0-16383]]]") {
		t.Error(got)
	}
	c.Gets(">[MOVING…")
	c.Want("CLUSTER SLOTS", "[[:0 :16383 [10.0.0.1 :7379 …")
}

// TestValueThatLooksLikeAnError checks that a value is not taken for the proxy's INDOUBT error.
func TestValueThatLooksLikeAnError(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	c := r.client()
	const text = "-INDOUBT redfleet proxy: the command was sent but the server did not reply; it may or may not have been executed"
	c.Want(fmt.Sprintf("MSET a %q b 2", text), "+OK")
	c.Want("MGET a b", "["+text+" 2]")
	if n := r.Stats().InDoubt; n != 0 {
		t.Errorf("%d commands were counted as in doubt", n)
	}
}

// TestSplitCommandInDoubt checks that a lost part takes precedence over another part's error.
func TestSplitCommandInDoubt(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	c := r.client()
	c.Want("MSET b 1 a 1", "+OK")
	servers[0].Do("CONFIG", "SET", "maxmemory", 1)
	servers[2].Do("CLIENT", "PAUSE", 20000, "WRITE")
	c.Send("MSET b 2 a 2")
	r.awaitBlocked(servers[2], 1)
	servers[2].Do("CLIENT", "KILL", "TYPE", "normal")
	c.Gets("-INDOUBT…")
	if n := r.Stats().InDoubt; n != 1 {
		t.Errorf("%d commands were counted as in doubt, want 1", n)
	}
}
