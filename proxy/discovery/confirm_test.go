package discovery_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/routing"
)

// cluster has three shards with one replica each, which own the keys b, c and a in that order. It never fails over by
// itself, and its route is such that only a confirmation ends a hold.
type cluster struct {
	masters, replicas []proxytest.Server
	route             fleet.Route
}

func newCluster(t *testing.T) cluster {
	t.Helper()
	c := cluster{masters: proxytest.Cluster(t, 3)}
	c.replicas = proxytest.ClusterReplicas(t, c.masters...)
	all := slices.Concat(c.masters, c.replicas)
	for _, s := range all {
		s.Do("CONFIG", "SET", "cluster-node-timeout", time.Hour.Milliseconds())
	}
	c.route = proxytest.RouteOf(fleet.Cluster, all, nil)
	c.route.NodeTimeout = fleet.Duration(time.Hour)
	return c
}

// isolate cuts a proxy off from all servers but the first master, and waits until its last lease has expired.
func (c cluster) isolate(p *proxy) {
	p.cutFrom(slices.Concat(c.masters[1:], c.replicas)...)
	time.Sleep(routing.Lease)
}

// TestClusterWritesWaitInCutOffProxy checks that each kind of write waits, and then runs once on the new master.
//
//suite:engines
func TestClusterWritesWaitInCutOffProxy(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	old, successor := c.masters[0], c.replicas[0]
	p := start(t, c.route)
	reader := proxytest.LogIn(t, p.Writes)
	reader.Want("SET b 1", "+OK")
	reader.Want("RPUSH {b}full x", ":1")
	const script = `"return redis.call('incr', KEYS[1])"`
	writes := []struct {
		name                  string
		before, send, replies []string
		client                *proxytest.Client
	}{
		{name: "pipeline", send: []string{"INCR {b}1", "GET {b}1", "INCR {b}1"}, replies: []string{":1", "1", ":2"}},
		{name: "transaction", send: []string{"MULTI", "GET {b}2", "INCR {b}2", "EXEC"},
			replies: []string{"+OK", "+QUEUED", "+QUEUED", "[nil :1]"}},
		{name: "open transaction", before: []string{"MULTI", "INCR {b}3"}, send: []string{"EXEC"}, replies: []string{"[:1]"}},
		{name: "watch", before: []string{"WATCH {b}4", "MULTI", "INCR {b}4"}, send: []string{"EXEC"}, replies: []string{"nil"}},
		{name: "script", send: []string{"EVAL " + script + " 1 {b}5"}, replies: []string{":1"}},
		{name: "script by hash", send: []string{"EVALSHA " + reader.Do("SCRIPT LOAD "+script) + " 1 {b}6"}, replies: []string{":1"}},
		{name: "dedicated link", before: []string{"CLIENT ID"}, send: []string{"INCR {b}7"}, replies: []string{":1"}},
		{name: "split command", send: []string{"MSET {b}8 1 f 1"}, replies: []string{"+OK"}},
		{name: "blocking command", send: []string{"BLPOP {b}full 0"}, replies: []string{"[{b}full x]"}},
		{name: "message", send: []string{"SPUBLISH b hello"}, replies: []string{":0"}},
	}
	for i := range writes {
		writes[i].client = proxytest.LogIn(t, p.Writes)
		for _, line := range writes[i].before {
			writes[i].client.Do(line)
		}
	}
	blocked := proxytest.LogIn(t, p.Writes)
	blocked.Send("BLPOP {b}empty 0")
	waittest.For(t, waittest.Limit, "the command blocks", func() bool { return old.Info("blocked_clients") == "1" })
	successor.AwaitInSync(t, old)

	c.isolate(p)
	waittest.For(t, waittest.Limit, "the blocked command is withdrawn", func() bool { return old.Info("blocked_clients") == "0" })
	changes := old.Info("rdb_changes_since_last_save")
	for _, w := range writes {
		w.client.Send(w.send...)
	}
	reader.Want("GET b", "1")
	reader.Want("PING", "+PONG")
	reader.Want(`EVAL_RO "return redis.call('get', KEYS[1])" 1 b`, "1")
	reader.Send("MULTI", "GET b", "EXEC")
	reader.Gets("+OK", "+QUEUED", "[1]")
	for _, w := range writes {
		if got := w.client.Within(20 * time.Millisecond); got != "silent" {
			t.Errorf("%s: got %s from an unconfirmed master", w.name, got)
		}
	}
	if now := old.Info("rdb_changes_since_last_save"); now != changes {
		t.Fatalf("the unconfirmed master had made %s changes, and now %s", changes, now)
	}

	successor.Do("CLUSTER", "FAILOVER", "TAKEOVER")
	id := fmt.Sprint(successor.Do("CLUSTER", "MYID"))
	for _, s := range c.masters {
		server := dial(t, s)
		waittest.For(t, waittest.Limit, "the masters know the new one", func() bool {
			view, _, _ := server.Cluster(t.Context())
			n, _ := view.Node(id)
			return len(n.Slots) > 0
		})
	}
	p.cutFrom()
	for _, w := range writes {
		t.Log(w.name)
		w.client.Gets(w.replies...)
	}
	reader.Want("MGET {b}1 {b}2 {b}3 {b}4 {b}5 {b}6 {b}7", "[2 1 1 nil 1 1 1]")
	reader.Want("RPUSH {b}empty y", ":1")
	blocked.Gets("[{b}empty y]")
}

// TestSilentServersHoldNoWrites checks that a master stays writable while most masters or all of its replicas respond.
func TestSilentServersHoldNoWrites(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	p := start(t, c.route)
	client := proxytest.LogIn(t, p.Writes)
	for i, silent := range [][]proxytest.Server{
		c.replicas,
		{c.masters[1], c.masters[2]},
		{c.replicas[0], c.masters[1], c.replicas[1]},
	} {
		var resume []func()
		for _, s := range silent {
			resume = append(resume, s.Freeze())
			t.Cleanup(resume[len(resume)-1])
		}
		time.Sleep(routing.Lease)
		client.Want("INCR b", fmt.Sprint(":", i+1))
		for _, f := range resume {
			f()
		}
	}
}

// TestHoldEnds checks the two ends of a hold during which the master stays.
func TestHoldEnds(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	p := start(t, c.route)
	client := proxytest.LogIn(t, p.Writes)
	client.Want("INCR b", ":1")
	c.isolate(p)
	client.Send("INCR b")
	client.Waits()
	p.cutFrom(c.masters[1:]...)
	client.Gets(":2")

	const nodeTimeout = time.Second
	c.route.NodeTimeout = fleet.Duration(nodeTimeout)
	p.Watcher.SetGroup(c.route)
	began := time.Now()
	c.isolate(p)
	if client.Want("INCR b", ":3"); time.Since(began) < 2*nodeTimeout {
		t.Errorf("the master was used again after %s", time.Since(began))
	}
}

// TestSlotHoldKeepsLeases checks that waiting for one shard's slow command does not hold the writes to other shards.
func TestSlotHoldKeepsLeases(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	p := start(t, c.route)
	slow, other := proxytest.LogIn(t, p.Writes), proxytest.LogIn(t, p.Writes)
	other.Want("INCR c", ":1")
	waittest.For(t, waittest.Limit, "the proxy is registered", func() bool {
		return slices.ContainsFunc(slices.Concat(c.masters, c.replicas), func(s proxytest.Server) bool {
			return strings.Contains(fmt.Sprint(s.Do("PUBSUB", "CHANNELS")), "notice")
		})
	})
	c.masters[2].Do("CLIENT", "PAUSE", time.Hour.Milliseconds(), "WRITE")
	defer c.masters[2].Do("CLIENT", "UNPAUSE")
	slow.Send("INCR a")
	waittest.For(t, waittest.Limit, "the command is paused", func() bool { return c.masters[2].Info("blocked_clients") == "1" })
	slots := fleet.SlotsOf(fleet.SlotOf("a"))
	errtest.Must(t, dial(t, c.masters[0]).HoldSlots(t.Context(), redis.HoldBegin, slots, time.Now(), time.Minute))
	time.Sleep(routing.Lease + routing.Lease/2)
	other.Send("INCR c")
	if got := other.Within(redistest.Timeout); got != ":2" { // the proxy waits longer for the paused command
		t.Errorf("got %s", got)
	}
}
