package relay_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// faultyEngine starts a server on which "SORT a b" has two replies in RESP2.
func faultyEngine(t *testing.T, lines ...string) proxytest.Server {
	t.Helper()
	return proxytest.Start(t, append(lines, `rename-command sort ""`, "rename-command punsubscribe sort",
		"user app on >secret ~* &* +@all -@connection")...)
}

// sendTogether makes the server receive the commands of all clients, in order, before it answers any.
func (r *rig) sendTogether(clients []*proxytest.Client, commands ...string) {
	defer r.master.Freeze()()
	for i, c := range clients {
		c.Send(strings.Split(commands[i], ";")...)
		r.catchUp()
	}
}

func TestExtraReplyReachesNoOtherClient(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		start func(t *testing.T) *rig
		login string
	}{
		"default user": {func(t *testing.T) *rig { return newRigFor(t, faultyEngine(t), relay.Options{}) },
			proxytest.Password},
		"user without PING": {func(t *testing.T) *rig { return newRigFor(t, faultyEngine(t), relay.Options{}) },
			"app secret"},
		"cluster": {func(t *testing.T) *rig {
			master := faultyEngine(t, "cluster-enabled yes", fmt.Sprint("cluster-port ", redistest.FreePort(t, proxytest.Host)))
			master.Do("CLUSTER", "ADDSLOTSRANGE", 0, fleet.SlotCount-1)
			r := newRigFor(t, master, relay.Options{Cluster: true})
			r.route.Shards = []relay.Shard{{Master: master.Addr, Slots: fleet.Slots{{Last: fleet.SlotCount - 1}}}}
			r.SetRoute(r.route)
			return r
		}, proxytest.Password},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := c.start(t)
			var clients []*proxytest.Client
			for i := range 4 {
				client := proxytest.Connect(t, r.Writes)
				client.Want("AUTH "+c.login, "+OK")
				client.Want(fmt.Sprintf("SET k%d v%[1]d", i), "+OK")
				clients = append(clients, client)
			}
			r.sendTogether(clients, "GET k0", "SORT a b", "GET k2;BITCOUNT k2", "HELLO 2;GET k3")
			clients[0].Gets("v0")
			clients[1].Gets("[punsubscribe a :0]", "closed")
			clients[2].Gets("v2", ":8")
			clients[3].Gets("[server …", "v3")
		})
	}
}

func TestExtraReplyIsDroppedAmongHeldReplies(t *testing.T) {
	t.Parallel()
	r := newRigFor(t, faultyEngine(t), relay.Options{})
	r.replica = proxytest.Start(t).Follow(t, r.master)
	r.SetGroup(fleet.Route{Synchronous: true})
	r.setBarrier(r.replica)
	a, b := r.client(), r.client()
	b.Want("SET k v", "+OK")
	r.sendTogether([]*proxytest.Client{a, b}, "SORT a b", "GET k")
	a.Gets("[punsubscribe a :0]", "closed")
	b.Gets("v")
}

func TestMissingReplyIsNotTakenFromAnotherClient(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"2", "3"} {
		// REPLCONF ACK has no reply.
		r := newRigFor(t, proxytest.Start(t, `rename-command bitop ""`, "rename-command replconf bitop"), relay.Options{})
		a, b := r.client(), r.client()
		a.Do("HELLO " + protocol)
		b.Do("HELLO " + protocol)
		b.Want("SET k v", "+OK")
		r.sendTogether([]*proxytest.Client{a, b}, "BITOP ack 0", "GET k")
		a.Gets("-INDOUBT…")
		b.Gets("-INDOUBT…")
		b.Want("GET k", "v")
	}
}

func TestSeparatorsAreSentOnlyWhereNeeded(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	a, b := r.client(), r.client()
	a.Want("SET k v", "+OK")
	for _, test := range []struct {
		first      []string
		separators int
	}{
		{[]string{"GET k", "SET k get EX 100", "INCR n"}, 0},
		{[]string{"SET k v get"}, 1},
		{[]string{"EVAL return 0", "EVAL return 0", "GET k"}, 1},
		{[]string{"MULTI", "GET k", "EXEC"}, 1},
	} {
		before := calls(r.master, "hello")
		for _, command := range test.first {
			a.Do(command)
		}
		b.Want("PING", "+PONG")
		if sent := calls(r.master, "hello") - before; sent != test.separators {
			t.Errorf("%d separators after %q, want %d", sent, test.first, test.separators)
		}
	}
}

func TestSetThatWouldBeAnsweredTwiceIsRefused(t *testing.T) {
	t.Parallel()
	const refused = "-ERR redfleet proxy: the digest…"
	c := newRig(t, relay.Limits{}).client()
	c.Want("SET k v IFDNE 123456789abcdef GET", refused)
	c.Want("set k v get ex 10 ifdeq 0123456789abcdef0", refused)
	c.Send("MULTI", "SET k v IFDEQ 1 GET", "EXEC")
	c.Gets("+OK", refused, "-EXECABORT…")
	for _, options := range []string{"IFDEQ 0123456789abcdef GET", "IFDEQ 1", "IFEQ ifdeq GET"} {
		if reply := c.Do("SET k v " + options); strings.Contains(reply, "redfleet") {
			t.Errorf("SET with %s: %s", options, reply)
		}
	}
	c.Want("SET ifdeq 1 GET", "nil")
}

// TestSeparatorSurvivesLiveSettings changes the values and the number of the fields in the reply to HELLO. Only Valkey
// has these settings.
//
//suite:engines
func TestSeparatorSurvivesLiveSettings(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"2", "3"} {
		r := newRig(t, relay.Limits{})
		a, b := r.client(), r.client()
		a.Do("HELLO " + protocol)
		b.Do("HELLO " + protocol)
		for _, setting := range []string{"maxmemory-samples 7", "extended-redis-compatibility yes", "availability-zone a"} {
			a.Do("CONFIG SET " + setting)
			r.sendTogether([]*proxytest.Client{a, b}, "BITCOUNT k", "ECHO b")
			a.Gets(":0")
			b.Gets("b")
		}
	}
}

func TestDataIsNotTakenForASeparator(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	a, b := r.client(), r.client()
	for id := range 20 {
		r.sendTogether([]*proxytest.Client{a, b}, fmt.Sprintf(`EVAL "return {'id', %d}" 0`, id), "ECHO b")
		a.Gets(fmt.Sprintf("[id :%d]", id))
		b.Gets("b")
	}
}

func TestLinkWithoutItsSeparatorIsClosed(t *testing.T) {
	t.Parallel()
	// After RESET, the server answers HELLO with an error.
	r := newRigFor(t, proxytest.Start(t, `rename-command bitop ""`, "rename-command reset bitop"), relay.Options{})
	a, b := r.client(), r.client()
	b.Want("SET k v", "+OK")
	r.sendTogether([]*proxytest.Client{a, b}, "BITOP", "GET k")
	b.Gets("-INDOUBT…")
	b.Want("GET k", "v")
}

func TestPausedCommandKeepsWaitingAfterAnExtraReply(t *testing.T) {
	t.Parallel()
	r := newRigFor(t, faultyEngine(t), relay.Options{})
	a, b := r.client(), r.client()
	b.Want("SET k v", "+OK")
	r.master.Do("CLIENT", "PAUSE", 60000, "WRITE")
	r.sendTogether([]*proxytest.Client{a, b}, "SORT a b c;SET other v", "GET k")
	waittest.For(t, waittest.Limit, "the relay reports the wait", func() bool {
		server, stalled := r.Stalled(3500 * time.Millisecond) // long enough for all probes
		return stalled && server == r.master.Addr
	})
	r.master.Do("CLIENT", "UNPAUSE")
	b.Gets("v")
	r.client().Send("BLPOP none 0")
	r.awaitBlocked(r.master, 1)
	b.Waits()
	if _, stalled := r.Stalled(0); stalled {
		t.Error("a blocking command counts as a stall")
	}
}
