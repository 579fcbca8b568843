package relay_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// conversations returns semicolon-separated commands. A leading digit is the command's number of replies.
func conversations() map[string]string {
	return map[string]string{
		"data of all kinds": `SET a 1; INCR a; GET a; GET none; HSET h f v; HGETALL h; SADD s x; SMEMBERS s; ZADD z 1.5 m; ZSCORE z m; ` +
			`SET b "\x00\r\n\xff"; get b; LPUSH a x; nosuch 1; MGET a none; EXISTS a a`,
		"a transaction":        "MULTI; SET a 1; INCR a; LPUSH a x; GET a; EXEC; MULTI; EXEC; GET a",
		"one that is refused":  "MULTI; SET a 1; nosuch; GET; SET b 1; EXEC; MGET a b",
		"one that is given up": "MULTI; SET a 1; DISCARD; GET a; EXEC; DISCARD",
		"one that blocks not":  "CLIENT SETNAME me; MULTI; BLPOP l 0; PING; WAIT 1 0; CLIENT GETNAME; EXEC",
		"a script's own errors": `EVAL "redis.call('incr', 'n') return redis.error_reply('LOADING my cache')" 0; GET n; ` +
			`EVAL "redis.call('incr', 'n') return redis.error_reply('UNBLOCKED force unblock')" 0; GET n`,
		"one that selects":   "MULTI; SET a 0; SELECT 3; SET a 3; SELECT 99; EXEC; GET a; SELECT 0; GET a",
		"watching":           "WATCH a; GET a; MULTI; SET a 1; EXEC; WATCH a; SET a 2; MULTI; SET a 3; EXEC; GET a; MULTI; INCR a; EXEC",
		"watching no more":   "WATCH a; SET a 1; UNWATCH; MULTI; INCR a; EXEC; WATCH a; SET a 5; MULTI; DISCARD; MULTI; INCR a; EXEC",
		"watching elsewhere": "WATCH a; SELECT 1; SET a 1; MULTI; INCR a; EXEC",
		"databases":          "SET a 0; SELECT 1; GET a; SET a 1; SELECT 99; GET a; SELECT 0; GET a",
		"blocking":           "RPUSH l a; BLPOP l 1; BLPOP l 0.02; BLPOP l -1; BLPOP; GET a; XADD x 1-1 f v; XREAD BLOCK 10 STREAMS x 0; XREAD BLOCK 10 STREAMS x $; XREAD STREAMS block 0",
		"scripts":            `SCRIPT LOAD "return 1"; EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0; EVAL "return KEYS" 1 k; SCRIPT FLUSH; SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db`,
		"subscriptions": "3 SUBSCRIBE a b a; PSUBSCRIBE p*; PING; PING x; 2 UNSUBSCRIBE a c; UNSUBSCRIBE; PUNSUBSCRIBE; UNSUBSCRIBE; PUNSUBSCRIBE x; " +
			"GET a; PUBSUB NUMSUB a b; PING",
		"names":      `CLIENT GETNAME; CLIENT SETNAME me; CLIENT GETNAME; CLIENT SETNAME "a b"; CLIENT SETNAME ""; CLIENT GETNAME`,
		"no replies": "0 CLIENT REPLY OFF; 0 INCR a; 0 nosuch; CLIENT REPLY ON; 0 CLIENT REPLY SKIP; 0 INCR a; INCR a",
		"logging in": "AUTH wrong; GET a; AUTH default " + proxytest.Password + "; AUTH nobody x; AUTH a b c; HELLO 4; HELLO x; HELLO 3 AUTH default wrong; GET a",
		"reset":      "SELECT 1; SET a 1; CLIENT SETNAME me; MULTI; SET a 2; RESET; GET a; AUTH " + proxytest.Password + "; GET a; CLIENT GETNAME",
		"another user": "ACL SETUSER app reset on >pw ~app:* +get +set +exec; AUTH app pw; SET app:a 1; GET app:a; AUTH default " + proxytest.Password +
			"; GET app:a",
		"waiting for no replica": "SET a 1; WAIT 0 0; WAIT 1 10; WAIT x 1; GET a",
	}
}

// converse sends a conversation and returns the raw replies.
func converse(t *testing.T, address, conversation string, protocol int, pipelined bool) (all []string) {
	t.Helper()
	c := proxytest.LogIn(t, address)
	defer c.Close()
	c.Want("FLUSHALL", "+OK")
	c.Do(fmt.Sprint("HELLO ", protocol))
	read := func(n int) {
		for range n {
			reply, err := c.Raw(redistest.Timeout)
			if all = append(all, string(reply)); err != nil {
				t.Fatalf("%v after %q", err, all)
			}
		}
	}
	var lines []string
	due := 0
	for line := range strings.SplitSeq(conversation+"; ECHO end", "; ") {
		n := 1
		if line[0] <= '9' {
			n, line = int(line[0]-'0'), line[2:]
		}
		if lines, due = append(lines, line), due+n; !pipelined {
			c.Send(line)
			read(n)
		}
	}
	if pipelined {
		c.Send(lines...)
		read(due)
	}
	return all
}

// TestRepliesMatchServer checks that the relay's replies match a server's byte for byte.
//
//suite:engines
func TestRepliesMatchServer(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	for name, conversation := range conversations() {
		for _, protocol := range []int{2, 3} {
			for _, pipelined := range []bool{false, true} { // never pipelined to the server (hazard E6)
				want, got := converse(t, r.master.Addr.String(), conversation, protocol, false), converse(t, r.Writes, conversation, protocol, pipelined)
				for i := range want {
					if got[i] != want[i] {
						t.Errorf("%s, RESP%d, pipelined %v: reply %d is %q, a server's %q", name, protocol, pipelined, i+1, got[i], want[i])
					}
				}
			}
		}
	}
}

func TestSubscriberChangesProtocol(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	c.Want("HELLO 3", "%7…")
	c.Want("SUBSCRIBE a", ">[subscribe a :1]")
	c.Want("HELLO 2", "[server…")
	waittest.For(t, waittest.Limit, "its link has followed", func() bool {
		return !strings.Contains(fmt.Sprint(r.master.Do("CLIENT", "LIST", "TYPE", "pubsub")), "resp=3")
	})
	r.master.Do("PUBLISH", "a", 1)
	c.Gets("[message a 1]")
}

// TestClientsShareLink checks that one client's connection state does not affect the others.
func TestClientsShareLink(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	var clients []*proxytest.Client
	for range 50 {
		c := r.client()
		c.Want("CLIENT SETNAME app", "+OK")
		clients = append(clients, c)
	}
	clients[0].Want("MULTI", "+OK")
	clients[0].Want("INCR n", "+QUEUED")
	for round := range 20 {
		for i, c := range clients[1:] {
			c.Send(fmt.Sprint("ECHO ", i), fmt.Sprint("INCR ", i))
		}
		for i, c := range clients[1:] {
			c.Gets(fmt.Sprint(i), fmt.Sprint(":", round+1))
		}
	}
	if links := r.Stats().Links; links != 2 { // the second link checks passwords
		t.Errorf("50 clients have %d links", links)
	}
	for _, rude := range []string{"POST / HTTP/1.1\r\n", "*1\r\n$01\r\nx\r\n", "QUIT\r\nINCR n\r\n"} {
		c := r.client()
		_, _ = c.Write([]byte(rude))
		for c.Next() != "closed" {
		}
	}
	clients[1].Want("SELECT 2", "+OK")
	clients[2].Want("SYNC", "-ERR redfleet proxy: SYNC must be sent directly to a server…")
	clients[3].Want("MULTI", "+OK")
	clients[3].Want("SUBSCRIBE a", "-ERR Command not allowed inside a transaction")
	clients[3].Want("EXEC", "-EXECABORT…")
	clients[0].Want("EXEC", "[:1]")
	clients[4].Want("GET 1", "20")
	if stats := r.Stats(); stats.Resent+stats.InDoubt > 0 {
		t.Errorf("%+v", stats)
	}
}

// TestUnauthenticatedClientIsRefused checks that an unauthenticated client cannot use a shared link.
func TestUnauthenticatedClientIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	r.client().Want("SET a 1", "+OK")
	c := proxytest.Connect(t, r.Writes)
	for _, line := range []string{"GET a", "MULTI", "SUBSCRIBE a", "CLIENT ID", "HELLO 3", "SELECT 1"} {
		c.Want(line, "-NOAUTH…")
	}
	c.Want("AUTH wrong", "-WRONGPASS…")
	c.Want("HELLO 3 AUTH default wrong", "-WRONGPASS…")
	c.Want("GET a", "-NOAUTH…")
	c.Want("HELLO 3 AUTH default "+proxytest.Password+" SETNAME me", "%7…")
	c.Want("CLIENT GETNAME", "me")
	c.Want("HGETALL none", "%0")
}

// TestConcurrentLogins checks that concurrent logins each get their own result (hazard E6).
//
//suite:engines
func TestConcurrentLogins(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	var clients []*proxytest.Client
	for range 100 {
		clients = append(clients, proxytest.Connect(t, r.Writes))
	}
	r.route.AuthServer = fleet.Addr{}
	r.SetRoute(r.route)
	for i, c := range clients {
		c.Send("AUTH " + []string{proxytest.Password, "wrong"}[i%2])
	}
	waittest.For(t, waittest.Limit, "all wait", func() bool { return r.Stats().Waiting == len(clients) })
	r.routeTo(r.master, relay.Open)
	for i, c := range clients {
		c.Gets([]string{"+OK", "-WRONGPASS…"}[i%2])
	}
}

// TestUsersWithFewPermissions checks that commands the relay sends on a user's behalf need no extra
// permissions and leave a shared link unchanged.
//
//suite:engines
func TestUsersWithFewPermissions(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	user := func(name string, rights ...any) (*proxytest.Client, *proxytest.Client) {
		r.master.Do(append([]any{"ACL", "SETUSER", name, "on", ">pw", "~*", "+@all"}, rights...)...)
		a, b := proxytest.Connect(t, r.Writes), proxytest.Connect(t, r.Writes)
		a.Want("AUTH "+name+" pw", "+OK")
		b.Want("AUTH "+name+" pw", "+OK")
		return a, b
	}
	a, _ := user("no-multi", "-multi")
	a.Want("MULTI", "-NOPERM…")
	a.Want("INCR n", ":1")

	a, b := user("no-discard", "-discard")
	a.Want("MULTI", "+OK")
	a.Want("INCR n", "+QUEUED")
	b.Want("GET n", "1")
	a.Want("EXEC", "[:2]")

	a, b = user("one-way", "-select", "+select|1")
	a.Want("SELECT 1", "+OK")
	a.Want("GET n", "nil")
	b.Want("GET n", "2")

	user("no-select", "-select")
	a = r.client()
	a.Want("SELECT 1", "+OK")
	a.Want("AUTH no-select pw", "+OK")
	a.Want("GET n", "nil")
	a.Want("ACL WHOAMI", "no-select")

	a, _ = user("no-channels", "resetchannels", "-publish", "-del")
	a.Want("INCR n", ":3")
	a.Want("WAIT 1 9000", ":1")
	a.Want("DEL n", "-NOPERM…")
	before := r.Stats().Links
	r.master.Do("ACL", "DELUSER", "no-channels")
	waittest.For(t, waittest.Limit, "the user's links have ended", func() bool { return r.Stats().Links <= before-3 })
	a.Want("GET n", "closed")
}

// TestSharedLinkIsIsolated checks that a client cannot affect a shared link through its ID or a
// command name containing NUL.
func TestSharedLinkIsIsolated(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	a, b := r.client(), r.client()
	if hello := a.Do("HELLO 3"); !strings.Contains(hello, " id :0 ") {
		t.Error(hello)
	}
	var id string
	for line := range strings.Lines(fmt.Sprint(r.master.Do("CLIENT", "LIST"))) {
		if strings.Contains(line, "name=redfleet-proxy-p1") {
			id = strings.TrimPrefix(strings.Fields(line)[0], "id=")
		}
	}
	b.Want("CLIENT TRACKING ON BCAST REDIRECT "+id, "+OK")
	a.Send("SET x 1", "ECHO a")
	a.Gets("+OK", "a")
	a.Want("ECHO b", "b")

	b = r.client()
	b.Want("HELLO 3", "%7…")
	for i := range 2000 {
		b.Do(fmt.Sprintf(`"select\x00%d" 5`, i))
	}
	a.Want("GET x", "1")
	b.Send(`XREAD "block\x00" 0 STREAMS s $`)
	r.awaitBlocked(r.master, 1)
	a.Want("PING", "+PONG")
}

func TestMonitorAndTracking(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	monitor, cache, writer := r.client(), r.client(), r.client()
	monitor.Want("MONITOR", "+OK")
	cache.Want("HELLO 3", "%7…")
	cache.Want("CLIENT TRACKING ON OPTIN", "+OK")
	cache.Want("CLIENT CACHING YES", "+OK")
	r.failOver(func() {})
	cache.Gets(">[invalidate nil]") // the new master has no tracking state
	cache.Want("GET a", "nil")
	writer.Want("SET a 1", "+OK")
	cache.Gets(">[invalidate [a]]")
	for !strings.HasSuffix(monitor.Next(), `"SET" "a" "1"`) {
		if monitor.Send("PING"); t.Context().Err() != nil || r.Stats().Clients < 3 {
			t.Fatal("the monitor has ended")
		}
	}
}

// TestReadPort checks that the read port rejects writes, even when it falls back to the master.
func TestReadPort(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	r.client().Want("SET a 1", "+OK")
	r.replica.AwaitInSync(t, r.master)
	c := proxytest.LogIn(t, r.Reads)
	for _, replicas := range []int{1, 0} {
		if r.routeTo(r.master, relay.Open); replicas > 0 {
			r.routeTo(r.master, relay.Closed, r.replica.Addr)
		}
		c.Want("GET a", "1")
		c.Want("SET a 2", "-READONLY…")
		c.Want("XGROUP CREATE x g $ MKSTREAM", "-READONLY…")
		c.Send("MULTI", "GET a", "DEL a", "EXEC")
		c.Gets("+OK", "+QUEUED", "-READONLY…", "-EXECABORT…")
		c.Want(`EVAL "return redis.call('del', 'a')" 0`, "-…")
	}
	if onMaster, onReplica := calls(r.master, "get"), calls(r.replica, "get"); onMaster != 1 || onReplica != 1 || r.master.Do("GET", "a") != "1" {
		t.Errorf("%d reads on the master and %d on the replica", onMaster, onReplica)
	}
}

// TestScriptWaitsForTheFirstPoll checks that the read port refuses a script only once it knows that there is no replica.
func TestScriptWaitsForTheFirstPoll(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	r.replica.AwaitInSync(t, r.master)
	c := proxytest.LogIn(t, r.Reads)
	for want, replicas := range map[string][]fleet.Addr{":7": {r.replica.Addr}, "-READONLY…": nil} {
		r.route.Partial = true
		r.routeTo(r.master, relay.Open)
		c.Want("EXISTS a", ":0")
		c.Send("EVAL return(7) 0")
		r.catchUp()
		r.route.Partial = false
		r.routeTo(r.master, relay.Open, replicas...)
		c.Gets(want)
	}
}
