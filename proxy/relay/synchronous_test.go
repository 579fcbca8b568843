package relay_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// newSynchronous returns a rig whose replies wait for its replica.
func newSynchronous(t *testing.T, limits relay.Limits) *rig {
	t.Helper()
	r := newRig(t, limits)
	r.replica = proxytest.Start(t).Follow(t, r.master)
	r.prepare = func() { r.SetGroup(fleet.Route{Synchronous: true}) }
	r.prepare()
	r.setBarrier(r.replica)
	return r
}

// setBarrier does what the master's agent would, and names one replica.
func (r *rig) setBarrier(replica proxytest.Server) {
	r.t.Helper()
	server := redis.DialTimeout(r.master.Addr, proxytest.Password, redistest.Timeout)
	defer server.Close()
	s, err := server.InSync(r.t.Context())
	errtest.Must(r.t, err)
	barrier := insync.Barrier{Replicas: map[string]fleet.Addr{"n2": replica.Addr}, ReplID: s.ReplID, FullSyncs: s.FullSyncs}
	errtest.Must(r.t, server.SetNote(r.t.Context(), &insync.Note{RunID: s.RunID, Barrier: &barrier}))
}

func (r *rig) awaitHeld(n int) {
	r.t.Helper()
	waittest.For(r.t, waittest.Limit, strconv.Itoa(n)+" replies are held", func() bool { return r.Stats().HeldReplies >= n })
}

func TestRepliesWaitForTheReplica(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	c := r.client()
	c.Want("RPUSH list a", ":1")
	c.Want("XADD stream 1-1 f v", "1-1")
	c.Want("XGROUP CREATE stream g 0", "+OK")
	for _, test := range []struct{ commands, replies string }{
		{"SET k 1", "+OK"},
		{"GET k", "1"},
		{"LPOP k", "-WRONGTYPE…"},
		{"MULTI;INCR k;EXEC", "+OK;+QUEUED;[:2]"},
		{`EVAL "return redis.call('incr','k')" 0`, ":3"},
		{"BLPOP list 0", "[list a]"},
		{"XREADGROUP GROUP g me BLOCK 0 STREAMS stream >", "[[stream [[1-1 [f v]]]]]"},
	} {
		resume := r.replica.Freeze()
		c.Send(strings.Split(test.commands, ";")...)
		r.awaitHeld(1)
		c.Waits()
		resume()
		c.Gets(strings.Split(test.replies, ";")...)
	}
}

func TestOnlyNamedReplicasConfirm(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	other := proxytest.Start(t).Follow(t, r.master)
	c := r.client()
	c.Send("SET k 1")
	c.Waits() // the full sync has suspended the barrier
	if n := calls(r.master, "set"); n != 0 {
		t.Errorf("%d commands were sent to a master that cannot confirm them", n)
	}
	r.setBarrier(r.replica)
	c.Gets("+OK")

	defer r.replica.Freeze()()
	c.Send("SET k 2")
	r.awaitHeld(1)
	c.Waits()
	r.setBarrier(other)
	c.Gets("+OK")
}

func TestUnconfirmedReplyIsInDoubt(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{Wait: 5 * time.Second})
	c := r.client()
	c.Want("SET k 1", "+OK")
	r.replica.Do("REPLICAOF", "NO", "ONE")
	c.Want("GET k", "-INDOUBT…")
	c.Want("SET k 2", "-MASTERDOWN…")
	if s := r.Stats(); s.HeldReplies != 0 || calls(r.master, "set") != 1 {
		t.Errorf("%d replies are held, and SET ran %d times; want 0 and 1", s.HeldReplies, calls(r.master, "set"))
	}
}

// TestLaterTermDoesNotConfirm lets a master lose a held write in a sync, and lead again on the same connections.
func TestLaterTermDoesNotConfirm(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	c := r.client()
	c.Want("SET k 1", "+OK")
	r.replica.Do("REPLICAOF", "NO", "ONE")
	c.Send("SET k 2")
	r.awaitHeld(1)
	r.master.Follow(t, r.replica).Do("REPLICAOF", "NO", "ONE")
	r.setBarrier(r.replica.Follow(t, r.master))
	c.Gets("-INDOUBT…")
	c.Want("GET k", "1")
}

func TestHeldRepliesAreBounded(t *testing.T) {
	t.Parallel()
	const clients, most = 40, 20 // of 1 MiB each
	r := newSynchronous(t, relay.Limits{})
	var all []*proxytest.Client
	for range clients {
		c := r.client()
		c.Send("BLMOVE list list LEFT RIGHT 0")
		all = append(all, c)
	}
	r.awaitBlocked(r.master, clients)
	resume := r.replica.Freeze()
	value := strings.Repeat("v", 1<<20)
	r.master.Do("RPUSH", "list", value)
	r.awaitHeld(15)
	all[0].Waits()
	if held := r.Stats().HeldReplies; held > most {
		t.Errorf("%d replies of 1 MiB are held, want at most %d", held, most)
	}
	resume()
	for i, c := range all {
		if got := c.Next(); got != value {
			t.Fatalf("client %d got %.60q", i, got)
		}
	}
}

func TestBlockedPopSurvivesSynchronousChanges(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	worker := r.client()
	worker.Send("BLPOP jobs 0")
	waittest.For(t, waittest.Limit, "the worker is blocked", func() bool { return strings.Contains(clientList(r.master), "cmd=blpop") })
	r.replace(redistest.Timeout, func() {})
	r.failOver(func() {
		if n := r.master.Info("blocked_clients"); n != "0" {
			t.Errorf("%s clients could still pop from the old master", n)
		}
	})
	r.replica.AwaitInSync(t, r.master)
	r.setBarrier(r.replica)
	r.client().Want("RPUSH jobs a", ":1")
	worker.Gets("[jobs a]")
}

func TestBarrierWorksAtMaxmemory(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	c := r.client()
	c.Want("SET k 1", "+OK")
	r.master.Do("CONFIG", "SET", "maxmemory", 1)
	r.setBarrier(r.replica)
	c.Want("SET k 2", "-OOM…")
	c.Want("DEL k", ":1")
}

// TestMonitorStartsNoEndlessRounds checks that the barrier's own commands, which MONITOR shows, need no confirmation.
func TestMonitorStartsNoEndlessRounds(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	r.client().Want("MONITOR", "+OK")
	if !r.AwaitDrained(redistest.Timeout) {
		t.Errorf("the relay is still busy after %d rounds", calls(r.master, "wait"))
	}
}

func clientList(s proxytest.Server) string {
	list, _ := s.Do("CLIENT", "LIST").(string)
	return list
}

func TestLoweringTheLevelReleasesReplies(t *testing.T) {
	t.Parallel()
	r := newSynchronous(t, relay.Limits{})
	c := r.client()
	defer r.replica.Freeze()()
	c.Send("INCR k")
	r.awaitHeld(1)
	r.SetGroup(fleet.Route{})
	c.Waits() // Consul may have been restored
	server := redis.DialTimeout(r.master.Addr, proxytest.Password, redistest.Timeout)
	defer server.Close()
	errtest.Must(t, server.SetNote(t.Context(), nil))
	c.Gets(":1")
	c.Want("INCR k", ":2")
}

// TestHandoverKeepsHolding answers a blocked command before the new relay has a route.
func TestHandoverKeepsHolding(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	worker := r.client()
	worker.Send("BLPOP jobs 0")
	r.awaitBlocked(r.master, 1)
	r.setBarrier(r.replica)
	r.SetGroup(fleet.Route{Synchronous: true})
	resume := r.replica.Freeze()
	defer resume()
	r.replace(redistest.Timeout, func() { r.master.Do("RPUSH", "jobs", "a") })
	worker.Waits()
	resume()
	worker.Gets("[jobs a]")
}

func TestCommandsWaitWhileTheLevelIsUnknown(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	r.route.LevelKnownUntil = time.Now()
	r.routeTo(r.master, relay.Open)
	c.Send("INCR n")
	c.Waits()
	r.route.LevelKnownUntil = time.Now().Add(time.Hour)
	r.routeTo(r.master, relay.Open)
	c.Gets(":1")
}
