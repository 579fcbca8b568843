package discovery_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// publishTerm does what the agent of a synchronous master would. Without replicas, the note has no barrier.
func publishTerm(t *testing.T, master proxytest.Server, replicas ...proxytest.Server) {
	t.Helper()
	server := dial(t, master)
	s, err := server.InSync(t.Context())
	errtest.Must(t, err)
	note := insync.Note{RunID: s.RunID, Record: insync.Record{Version: 1, Term: 1, MasterRunID: s.RunID}}
	for _, r := range replicas {
		note.Barrier = &insync.Barrier{Replicas: map[string]fleet.Addr{"n2": r.Addr}, ReplID: s.ReplID, FullSyncs: s.FullSyncs}
	}
	errtest.Must(t, server.SetNote(t.Context(), &note))
}

func (p *proxy) awaitSynchronous(t *testing.T) {
	t.Helper()
	waittest.For(t, waittest.Limit, "the proxy has read the note", func() bool { return p.Status().Synchronous })
}

// wantHeld checks that the reply to INCR waits for the replica.
func (p *proxy) wantHeld(t *testing.T, c *proxytest.Client, replica proxytest.Server, reply string) {
	t.Helper()
	resume := replica.Freeze()
	defer resume()
	c.Send("INCR n")
	waittest.For(t, waittest.Limit, "the reply is held", func() bool { return p.Stats().HeldReplies > 0 })
	c.Waits()
	resume()
	c.Gets(reply)
}

// TestMasterSetsTheLevel uses routes that never mention synchronous durability.
func TestMasterSetsTheLevel(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	running := start(t, g.route)
	c := proxytest.LogIn(t, running.Writes)
	c.Want("INCR n", ":1")
	publishTerm(t, g.master, g.replica)
	running.awaitSynchronous(t)
	running.wantHeld(t, c, g.replica, ":2")

	beforeSentinels := proxytest.RouteOf(fleet.Replication, []proxytest.Server{g.master, g.replica}, nil)
	for i, route := range []fleet.Route{g.route, beforeSentinels} {
		started := start(t, route)
		started.wantHeld(t, proxytest.LogIn(t, started.Writes), g.replica, fmt.Sprint(":", 3+i))
	}

	defer g.replica.Freeze()()
	errtest.Must(t, dial(t, g.master).SetNote(t.Context(), nil))
	c.Want("INCR n", ":5")
	c.Want("INCR n", ":6")
}

func TestNewMasterGetsNoCommandBeforeItsBarrier(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	p := start(t, g.route)
	c := proxytest.LogIn(t, p.Writes)
	c.Want("PING", "+PONG")
	publishTerm(t, g.replica)
	g.promote()
	g.master.Follow(t, g.replica)
	p.await(t, fleet.RouteActive, g.replica)
	c.Send("INCR n")
	c.Waits()
	if g.replica.Do("EXISTS", "n") != int64(0) {
		t.Error("the command was sent to a master that cannot confirm it")
	}
	publishTerm(t, g.replica, g.master)
	c.Gets(":1")
}

func TestUserThatCannotReadNotes(t *testing.T) {
	t.Parallel()
	master := proxytest.Start(t)
	master.Do("ACL", "SETUSER", "default", "-acl|users")
	p := start(t, proxytest.RouteOf(fleet.Replication, []proxytest.Server{master}, nil))
	proxytest.LogIn(t, p.Writes).Want("INCR n", ":1")
	master.Do("CONFIG", "RESETSTAT")
	waittest.For(t, waittest.Limit, "the proxy has polled twice", func() bool {
		pings := master.Client.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_ping")
		return pings != "" && !strings.HasPrefix(pings, "calls=1,")
	})
	if errors := fmt.Sprint(master.Do("INFO", "errorstats")); strings.Contains(errors, "NOPERM") {
		t.Errorf("the proxy repeats a refused command:\n%s", errors)
	}

	master.Do("ACL", "SETUSER", "default", "+acl|users")
	master.Do("CONFIG", "SET", "min-replicas-to-write", 1)
	publishTerm(t, master)
	p.awaitSynchronous(t)
}
