package relay_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// TestSwitchover performs a switchover while clients of every kind are active.
//
//suite:engines
func TestSwitchover(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	pipeline, multi, watcher, popper, reader, scripter, subscriber, selected, waiter := r.client(), r.client(), r.client(), r.client(), r.client(), r.client(),
		r.client(), r.client(), r.client()
	multi.Send("MULTI", "INCR m")
	multi.Gets("+OK", "+QUEUED")
	watcher.Want("WATCH w", "+OK")
	popper.Send("BLPOP l 0", "ECHO after")
	reader.Send("XREAD BLOCK 0 STREAMS x $")
	sha := scripter.Do(`SCRIPT LOAD "return redis.call('incr', 's')"`)
	subscriber.Want("SUBSCRIBE news", "[subscribe news :1]")
	subscriber.Want("PSUBSCRIBE n*", "[psubscribe n* :2]")
	selected.Want("SELECT 5", "+OK")
	selected.Want("SET d 5", "+OK")
	waiter.Want("SET v 1", "+OK")
	r.awaitBlocked(r.master, 2)

	r.failOver(func() {
		pipeline.Send("INCR p", "GET p", "INCR p", "PUBLISH news 1", "XADD x 1-1 f v", "RPUSH l a b")
		scripter.Send("EVALSHA " + sha + " 0")
		multi.Send("INCR m", "EXEC")
		pipeline.Waits()
	})

	pipeline.Gets(":1", "1", ":2", ":2", "1-1", ":2")
	multi.Gets("+QUEUED", "[:1 :2]")
	watcher.Send("MULTI", "SET w 1", "EXEC", "GET w", "WATCH w", "MULTI", "SET w 2", "EXEC")
	watcher.Gets("+OK", "+QUEUED", "nil", "nil", "+OK", "+OK", "+QUEUED", "[+OK]")
	popper.Gets("[l a]", "after")
	reader.Gets("[[x [[1-1 [f v]]]]]")
	scripter.Gets(":1")
	subscriber.Gets("[message news 1]", "[pmessage n* news 1]")
	subscriber.Want("UNSUBSCRIBE", "[unsubscribe news :1]")
	selected.Want("GET d", "5")
	waiter.Want("WAIT 1 9000", ":1")
	pipeline.Want("LRANGE l 0 -1", "[b]")
}

// TestLateRefusalKeepsNewRoute delivers the old master's refusal after the relay has the new one.
func TestLateRefusalKeepsNewRoute(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c := r.client()
	c.Send("XREAD BLOCK 0 STREAMS x 0")
	r.awaitBlocked(r.master, 1)
	r.replica.Do("REPLICAOF", "NO", "ONE")
	r.replica.Do("XADD", "x", "1-1", "f", "v")
	r.routeTo(r.replica, relay.Open)
	r.master.Do("REPLICAOF", r.replica.Addr.Host, r.replica.Addr.Port)
	c.Gets("[[x [[1-1 [f v]]]]]")
}

// TestUnannouncedFailover checks that writes rejected by the old master, and the reads after
// them, are retried on the new one.
//
//suite:engines
func TestUnannouncedFailover(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c := r.client()
	c.Want("SET n 0", "+OK")
	r.swap(func() {
		c.Send("GET n", "INCR n", "GET n", "MULTI", "INCR n", "EXEC", "GET n", `EVAL "return redis.call('incr', 'n')" 0`, "GET n")
		c.Gets("0")
		r.awaitBlocked(r.master, 1)
	})
	c.Waits()
	r.routeTo(r.master, relay.Open)
	c.Gets(":1", "1", "+OK", "+QUEUED", "[:2]", "2", ":3", "3")
}

// TestPipelineResumesAfterPause checks that a long pipeline is fully answered after CLIENT PAUSE (hazard E5).
//
//suite:engines
func TestPipelineResumesAfterPause(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	for round := range 3 {
		if round > 0 { // the client may now have many commands in flight
			r.master.Do("CLIENT", "PAUSE", 200, "WRITE")
		}
		c.Send(slices.Repeat([]string{"SET a " + strings.Repeat("x", 100)}, 1000)...)
		c.Gets(slices.Repeat([]string{"+OK"}, 1000)...)
	}
}

// TestMasterCrash checks that sent commands fail with INDOUBT and are not retried, unsent commands wait,
// and blocked clients are closed.
//
//suite:engines
func TestMasterCrash(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	sent, multi, popper, unsent, impatient, waiter := r.client(), r.client(), r.client(), r.client(), r.client(), r.client()
	waiter.Want("SET v 1", "+OK")
	popper.Send("BLPOP l 0")
	r.awaitBlocked(r.master, 1)
	r.master.Do("CLIENT", "PAUSE", 20000, "WRITE")
	sent.Send("INCR n", "INCR n")
	multi.Send("MULTI", "INCR n", "INCR n", "EXEC")
	r.awaitBlocked(r.master, 2)
	r.catchUp()
	sent.Waits()
	multi.Waits()
	r.master.Stop(syscall.SIGKILL)
	sent.Gets("-INDOUBT…", "-INDOUBT…")
	multi.Gets("+OK", "+QUEUED", "+QUEUED", "-INDOUBT…")
	popper.Gets("closed")

	unsent.Send("INCR u", "INCR u")
	impatient.Send("INCR i")
	r.catchUp()
	impatient.Waits()
	_ = impatient.Close() // like a client library before a retry
	waittest.For(t, waittest.Limit, "the client is gone", func() bool { return r.Stats().Clients == 4 })
	r.replica.Do("REPLICAOF", "NO", "ONE")
	r.route.Lineage++
	r.routeTo(r.replica, relay.Open)
	unsent.Gets(":1", ":2")
	sent.Want("MGET n i", "[nil nil]")

	proxytest.Start(t).Follow(t, r.replica)
	waiter.Want("WAIT 1 9000", ":0") // the write may be lost, even with replicas in sync
	waiter.Want("SET v 2", "+OK")
	waiter.Want("WAIT 1 9000", ":1")
	if stats := r.Stats(); stats.InDoubt != 4 {
		t.Errorf("%+v", stats)
	}
}

// TestWaitCountsWritesOnASharedLink exists because from Redis 7.2 on, WAIT on a new link has no writes to wait for.
//
//suite:engines
func TestWaitCountsWritesOnASharedLink(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c, other := r.client(), r.client()
	r.replica.Do("CLIENT", "PAUSE", 20000, "WRITE") // also pauses replication
	c.Want("SET a 1", "+OK")
	c.Send("WAIT 1 300")
	other.Want("PING", "+PONG")
	c.Gets(":0")
	r.replica.Do("CLIENT", "UNPAUSE")
	c.Want("WAIT 1 9000", ":1")
}

func TestWaitForMasterTimesOut(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	r.SetWait(300 * time.Millisecond)
	r.route.Why = "the sentinels differ"
	r.routeTo(r.master, relay.Closed)
	began := time.Now()
	c.Send("INCR n", "INCR n", "MULTI", "INCR n", "EXEC")
	unsent := "-MASTERDOWN redfleet proxy: the command was not sent, because no server was available in time (the sentinels differ)"
	if c.Gets(unsent, unsent, "+OK", "+QUEUED", unsent); time.Since(began) < 300*time.Millisecond {
		t.Errorf("it gave up after %s", time.Since(began))
	}
	began = time.Now()
	if c.Want("INCR n", unsent); time.Since(began) < 300*time.Millisecond {
		t.Errorf("the next command waited for only %s", time.Since(began))
	}
	r.SetWait(waittest.Limit)
	c.Send("INCR n")
	c.Waits()
	r.routeTo(r.master, relay.Open)
	c.Gets(":1")
}

// TestLeaseExpires checks that a route expires without an update.
func TestLeaseExpires(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	c.Want("INCR n", ":1")
	r.route.Until = time.Now().Add(50 * time.Millisecond)
	r.routeTo(r.master, relay.Open)
	time.Sleep(time.Until(r.route.Until))
	c.Send("INCR n")
	if c.Waits(); calls(r.master, "incr") != 1 {
		t.Fatal("a write has reached the master")
	}
	r.route.Until = time.Now().Add(time.Hour)
	r.routeTo(r.master, relay.Open)
	c.Gets(":2")
}

// TestNoWriteArrivesAfterLease checks that data the master's host has not received when the route expires
// is never delivered.
func TestNoWriteArrivesAfterLease(t *testing.T) {
	t.Parallel()
	if routing.Lease+relay.Late > routing.Fence {
		t.Errorf("a write can arrive %s after a lease of %s, and other proxies wait for %s", relay.Late, routing.Lease, routing.Fence)
	}
	r := newRig(t, relay.Limits{})
	c := r.client()
	c.Want("PING", "+PONG")
	before, resume := r.Stats().Commands, r.master.Freeze()
	c.Send("SET a "+strings.Repeat("x", 900<<10), "SET late 1") // exceeds the server's socket buffer
	waittest.For(t, waittest.Limit, "the relay has both commands", func() bool { return r.Stats().Commands == before+2 })
	r.catchUp()
	c.Waits()
	r.route.Until = time.Now()
	r.routeTo(r.master, relay.Open)
	c.Gets("-INDOUBT…", "-INDOUBT…")
	resume()
	waittest.For(t, waittest.Limit, "the server has missed the link", func() bool { return !strings.Contains(fmt.Sprint(r.master.Do("CLIENT", "LIST")), "redfleet-proxy") })
	if n := r.master.Do("DBSIZE"); n != int64(0) {
		t.Errorf("%v writes have arrived", n)
	}
}

// TestBlockedCommandKeepsTimeout checks that a resent command gets only its remaining timeout, on
// which the client's own timeout relies.
func TestBlockedCommandKeepsTimeout(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c := r.client()
	r.replica.Do("CONFIG", "SET", "slowlog-log-slower-than", 0)
	c.Send("BLPOP l 60")
	r.awaitBlocked(r.master, 1)
	r.failOver(c.Waits)
	r.awaitBlocked(r.master, 1)
	r.master.Do("RPUSH", "l", "a")
	c.Gets("[l a]")
	left := 0.0
	for _, entry := range r.master.Do("SLOWLOG", "GET", 100).([]any) {
		_, _ = fmt.Sscanf(fmt.Sprint(entry.([]any)[3]), "[BLPOP l %f]", &left)
	}
	if left < 30 || left > 59.9 {
		t.Errorf("the new master got a timeout of %v s", left)
	}
}

// TestDisconnectCancelsBlockedCommand checks that disconnecting cancels a blocked command.
func TestDisconnectCancelsBlockedCommand(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	c.Send("BLPOP l 0")
	r.awaitBlocked(r.master, 1)
	_ = c.Close()
	r.awaitBlocked(r.master, 0)
}

// TestCommandsRunAfterDisconnect checks that commands run even if the client disconnects before the
// replies, as in Redis.
func TestCommandsRunAfterDisconnect(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := proxytest.Connect(t, r.Writes)
	c.Send("AUTH "+proxytest.Password, "SELECT 0", "INCR n", "INCR n")
	_ = c.Close()
	waittest.For(t, waittest.Limit, "both commands have run", func() bool { return calls(r.master, "incr") == 2 && r.Stats().Clients == 0 })
}

// leaveWhileConnecting sends commands that need a new link, and disconnects after the relay has waited for that link.
// It calls meanwhile before the link is established, and returns when the session has ended.
func (r *rig) leaveWhileConnecting(c *proxytest.Client, meanwhile func(), commands ...string) {
	r.t.Helper()
	others, before, release := r.Stats().Clients-1, r.dials.Load(), r.holdDials()
	c.Send(commands...)
	waittest.For(r.t, waittest.Limit, "the relay dials", func() bool { return r.dials.Load() > before })
	c.Waits()
	_ = c.Close()
	r.catchUp()
	meanwhile()
	release()
	waittest.For(r.t, waittest.Limit, "the session ends", func() bool { return r.Stats().Clients == others })
}

// TestDisconnectWhileProxyDials checks that its commands run on the masters of that moment, and on no other server.
func TestDisconnectWhileProxyDials(t *testing.T) {
	t.Parallel()
	wantCalls := func(t *testing.T, command string, want int, servers ...proxytest.Server) {
		t.Helper()
		for i, s := range servers {
			if got := calls(s, command); got != want {
				t.Errorf("server %d ran %s %d times, want %d", i, command, got, want)
			}
		}
	}
	t.Run("one server", func(t *testing.T) {
		r := newRig(t, relay.Limits{})
		r.leaveWhileConnecting(r.client(), func() {}, "INCR n")
		wantCalls(t, "incr", 1, r.master)
	})
	t.Run("failover", func(t *testing.T) {
		r := newPair(t)
		r.routeTo(r.master, relay.Open, r.replica.Addr)
		r.replica.Do("REPLICAOF", "NO", "ONE")
		r.leaveWhileConnecting(r.client(), func() { r.routeTo(r.replica, relay.Open) }, "INCR n")
		wantCalls(t, "incr", 0, r.master, r.replica)
	})
	t.Run("cluster", func(t *testing.T) {
		r, servers := newCluster(t)
		r.leaveWhileConnecting(r.client(), func() {}, "INCR a", "INCR b", "MSET a 1 b 2 c 3", "INCR c")
		wantCalls(t, "incr", 1, servers...)
		wantCalls(t, "mset", 1, servers...)

		r.client().Want(`EVAL "return redis.call('decr', KEYS[1])" 1 a`, ":0")
		for _, s := range servers {
			s.Do("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all")
		}
		call := "EVALSHA " + hashOf("return redis.call('decr', KEYS[1])")
		r.leaveWhileConnecting(r.addUser("app"), func() {}, call+" 1 b", call+" 1 c")
		wantCalls(t, "decr", 1, servers...)
	})
	t.Run("TLS and a named user", func(t *testing.T) {
		r := newSecuredRig(t, relay.Limits{})
		r.useProxyUser(fleet.Sentinel, r.master)
		r.master.Do("ACL", "SETUSER", "app", "on", ">pw", "~*", "+incr", "+select")
		c := proxytest.Connect(t, r.Writes).Secure(r.group.ClientConfig())
		c.Want("PING", "-NOAUTH…")
		r.leaveWhileConnecting(c, func() {}, "AUTH app pw", "INCR n", "SELECT 1", "INCR n")
		wantCalls(t, "incr", 2, r.master)
	})
}

func TestPasswordChange(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	r.master.Do("CONFIG", "SET", "requirepass", "new")
	c.Send("INCR n")
	waittest.For(t, waittest.Limit, "the watcher is notified", func() bool { return r.refusals.Load() > 0 })
	r.route.Password = "new"
	r.routeTo(r.master, relay.Open)
	c.Gets(":1") // authenticated clients stay logged in
	proxytest.Connect(t, r.Writes).Want("AUTH "+proxytest.Password, "-WRONGPASS…")
	r.route.Locked = true
	r.routeTo(r.master, relay.Closed)
	c.Gets("closed")
}

func TestNotifications(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	receives := func(kind string) *proxytest.Client {
		c := r.client()
		c.Want("CLIENT MAINT_NOTIFICATIONS ON", "-ERR…")
		c.Want("HELLO 3", "%7…")
		c.Want("CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type "+kind, "+OK")
		c.Want("CLIENT SETINFO LIB-VER 1.0", "+OK")
		return c
	}
	unresponsive, clients := r.client(), map[string]*proxytest.Client{"10.0.0.2:7379": receives("internal-ip"), "p2.example.com:7379": receives("internal-fqdn"),
		"192.0.2.2:7379": receives("external-fqdn"), "nil": receives("none")}
	r.failOver(func() {})
	peer := relay.Peer{Name: "p2", Port: 7379}
	peer.Address, peer.Hostname, peer.Outside = "10.0.0.2", "p2.example.com", "192.0.2.2"
	left := make(chan struct{})
	go func() { r.RedirectClients([]relay.Peer{peer}, time.Minute); close(left) }()
	for endpoint, c := range clients {
		var begins, ends, moves int
		_, _ = fmt.Sscanf(c.Next(), `>[FAILING_OVER :%d :15 ["1"]]`, &begins)
		_, _ = fmt.Sscanf(c.Next(), `>[FAILED_OVER :%d ["1"]]`, &ends)
		if _, err := fmt.Sscanf(c.Next(), ">[MOVING :%d :60 "+endpoint+"]", &moves); err != nil || begins == 0 || ends <= begins || moves <= ends {
			t.Errorf("%s: notices %d, %d and %d: %v", endpoint, begins, ends, moves, err)
		}
		c.Want("PING", "+PONG") // served until it disconnects
	}
	late := receives("internal-ip")
	late.Gets(">[MOVING…")
	for _, c := range clients {
		_ = c.Close()
	}
	_ = late.Close()
	<-left
	unresponsive.Want("PING", "+PONG")
}
