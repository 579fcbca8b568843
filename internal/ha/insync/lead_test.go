package insync

import (
	"testing"
	"time"
)

const (
	withoutN3 = "propose 6 in term 4 of n1 with n1 n2"
	lacksN3   = ": no acknowledgement from n3"
)

// watch lets the master's agent see each server twice.
func (g *group) watch() {
	g.next(g.n1)
	g.pass(attachTime)
	g.next(g.n1)
}

func (g *group) expectAwaited(s *Server, want bool) {
	g.t.Helper()
	if g.next(g.n1); g.n1.Awaits(s.Node) != want {
		g.t.Errorf("%s is in the barrier: %t", s.Node, !want)
	}
}

func (g *group) expectConfirms(want bool) {
	g.t.Helper()
	g.next(g.n1)
	if _, ok := Confirmed(*g.n1); ok != want {
		g.t.Errorf("the master confirms: %t", ok)
	}
}

func TestShrinking(t *testing.T) {
	scenarios(t, 3, map[string]func(*group){
		"a replica leaves the record before the barrier": func(g *group) {
			g.exit(g.n3)
			g.expect(g.n1, withoutN3+lacksN3)
			g.store(g.next(g.n1).Record, g.n1)
			g.expect(g.n1, "wait: a majority of the agents must run")
			g.expectAwaited(g.n3, true)
			g.store(g.consul.Record, g.n2)
			g.expect(g.n1, "lead")
			g.expectAwaited(g.n3, false)
			g.expectConfirms(true)
		},
		"a version that does not apply gets no successor": func(g *group) {
			g.exit(g.n3)
			g.n2.Note = Note{}
			g.expect(g.n1, "wait"+lacksN3)
		},
		"the set stays a majority": func(g *group) {
			g.watch()
			clear(g.n1.Acknowledged)
			g.consul.Failing = true
			g.expect(g.n1, "lead: 2 servers must have each write")
			g.n1.Note.Skipped = true // its own fault is named first
			g.expect(g.n1, "lead: data directory")
		},
		"without Consul": func(g *group) {
			g.consul.Failing = true
			g.expect(g.n1, "lead")
			g.exit(g.n3)
			g.expect(g.n1, withoutN3+": Consul is unreachable")
		},
		"a silent replica": func(g *group) {
			g.pass(1, g.n3)
			g.write(200, g.n2)
			g.next(g.n1)
			g.pass(lostAfter, g.n3)
			g.expect(g.n1, "lead")
			g.pass(1, g.n3)
			g.expect(g.n1, withoutN3+lacksN3)
		},
		"a responding replica has longer to acknowledge": func(g *group) {
			g.write(200, g.n2)
			g.next(g.n1)
			g.pass(lostAfter + idleAcknowledgement)
			g.expect(g.n1, "lead")
			g.pass(1)
			g.expect(g.n1, withoutN3+lacksN3)
		},
		"planned stops": func(g *group) {
			g.n3.Note.Leaving = true
			g.expect(g.n1, withoutN3)
			g.n2.Note.Leaving = true
			g.expect(g.n1, "propose 6 in term 4 of n1 with n1 n3")
		},
		"an intact member has time to attach": func(g *group) {
			delete(g.n1.Acknowledged, g.n3.Addr)
			g.expect(g.n1, "lead"+lacksN3)
			intact := *g.n3
			for _, edit := range []func(){
				func() { g.n3.Syncing = true },
				func() { g.n3.RunID = "other" },
				func() { g.n3.AskedAt = time.Time{} },
				func() { g.pass(attachTime) },
			} {
				*g.n3 = intact
				edit()
				g.expect(g.n1, withoutN3+lacksN3)
			}
		},
	})
}

func TestGrowing(t *testing.T) {
	scenarios(t, 3, map[string]func(*group){
		"a replica enters the barrier, catches up, and enters the record": func(g *group) {
			g.members(g.n1, g.n2)
			g.expectAwaited(g.n3, false)
			g.pass(1)
			g.write(200, g.n2)
			g.expectAwaited(g.n3, true)
			g.expect(g.n1, "lead")
			g.write(200, g.n3)
			g.write(300, g.n2)
			g.n3.Rewrite = 1
			g.expect(g.n1, "lead")
			g.n3.Rewrite = 0
			g.expect(g.n1, withoutN3+" n3")
		},
		"only a new version cancels the attempt": func(g *group) {
			g.members(g.n1, g.n2)
			g.watch()
			g.exit(g.n3)
			g.expect(g.n1, withoutN3+lacksN3)
			g.expectAwaited(g.n3, true)
		},
		"a restarted member is recorded once it has caught up": func(g *group) {
			g.watch()
			g.write(200, g.n2)
			g.n3.RunID = "other"
			g.expect(g.n1, "lead")
			g.write(200, g.n3)
			g.expect(g.n1, withoutN3+" n3")
		},
		"a leaving replica returns if writes depend on it": func(g *group) {
			g.members(g.n1, g.n2)
			g.n3.Note.Leaving = true
			g.watch()
			g.exit(g.n2)
			g.pass(lostAfter)
			g.expectAwaited(g.n3, false)
			g.pass(1)
			g.expectAwaited(g.n3, true)
		},
	})
	scenarios(t, 5, map[string]func(*group){
		"writes do not wait for new servers": func(g *group) {
			g.members(g.n1, g.n2)
			g.expect(g.n1, "lead")
		},
	})
	for name, obstacle := range map[string]func(*group){
		"no Consul":          func(g *group) { g.consul.Failing = true },
		"silent":             func(g *group) { g.pass(time.Hour, g.n3) },
		"no agent":           func(g *group) { g.n3.Note = Note{} },
		"no link":            func(g *group) { g.n3.LinkUp = false },
		"chained":            func(g *group) { g.n3.Follows = g.n2.Addr },
		"another history":    func(g *group) { g.n3.ReplID = "other" },
		"an incomplete AOF":  func(g *group) { g.n3.Rewrite = -1 },
		"not online":         func(g *group) { delete(g.n1.Acknowledged, g.n3.Addr) },
		"behind":             func(g *group) { g.n3.Offset-- },
		"a pending version":  func(g *group) { g.n1.Note.Record.Version++ },
		"a recent full sync": func(g *group) { g.n1.FullSyncs++ },
	} {
		t.Run(name, func(t *testing.T) {
			g := serving(t, 3)
			g.members(g.n1, g.n2)
			g.next(g.n1)
			g.pass(1)
			obstacle(g)
			g.expectAwaited(g.n3, false)
		})
	}
}

func TestBarrier(t *testing.T) {
	suspendedBy := func(fault func(*group)) func(*group) {
		return func(g *group) {
			g.watch()
			g.expectConfirms(true)
			fault(g)
			g.expectConfirms(false)
		}
	}
	// Both replicas are tried, because the barrier is a map.
	eachReplica := func(fault func(*group, *Server)) func(*group) {
		return func(g *group) {
			for i := range 20 {
				suspendedBy(func(g *group) { fault(g, g.servers[1+i%2]) })(serving(g.t, 3))
			}
		}
	}
	scenarios(t, 3, map[string]func(*group){
		"a replica without fsync":   eachReplica(func(_ *group, s *Server) { s.Fsyncs = false }),
		"a replica skipped a write": eachReplica(func(_ *group, s *Server) { s.Note.Skipped = true }),
		"a replica has no AOF yet":  eachReplica(func(g *group, s *Server) { g.n1.FullSyncs, s.Rewrite = 1, 1; g.watch() }),
		"a master without fsync": suspendedBy(func(g *group) {
			g.n1.Fsyncs = false
			g.expectConfirms(false)
			g.n1.Note.Skipped = true
			g.expect(g.n1, "lead: apply the spec again")
		}),
		"a master without files":   suspendedBy(func(g *group) { g.n1.Note.Skipped = true; g.expect(g.n1, "lead: data directory") }),
		"replies predate a new ID": suspendedBy(func(g *group) { g.n1.ReplID, g.n2.ReplID, g.n3.ReplID = "new", "new", "new" }),
		"a first reply is pending": func(g *group) { *g.n3 = Server{Node: "n3", Addr: g.n3.Addr}; g.expectConfirms(true) },
		"a demoted master":         func(g *group) { g.n1.Master = false; g.expectAwaited(g.n2, false) },
		"a full sync suspends it until the replicas have answered again": func(g *group) {
			g.watch()
			g.n1.FullSyncs++
			g.expectConfirms(false)
			g.n3.Rewrite = 1
			g.pass(attachTime)
			g.expect(g.n1, withoutN3+lacksN3)
			g.n3.Rewrite = 0
			g.expectConfirms(true)
		},
		"a new master has none until a majority has stored its term": func(g *group) {
			g.n1.Note.Barrier = nil
			g.store(g.next(g.n1).Record, g.n1)
			g.expectAwaited(g.n2, false)
			g.store(g.consul.Record, g.n2)
			g.expectAwaited(g.n3, true)
			g.watch()
			g.n3.Rewrite = 1 // an ordinary rewrite, which its agent has yet to see
			g.expectConfirms(true)
		},
	})
}
