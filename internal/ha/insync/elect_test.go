package insync

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// expectVote checks whether n2 votes against the master.
func (g *group) expectVote(want bool) {
	g.t.Helper()
	if step := g.next(g.n2); step.Do == Follow {
		g.n2.Follows = step.Master
		g.next(g.n2)
	}
	if g.n2.Note.Suspects != want {
		g.t.Errorf("n2 votes against the master: %t", !want)
	}
}

func TestVotes(t *testing.T) {
	scenarios(t, 3, map[string]func(*group){
		"a working master keeps its role until it is silent for too long": func(g *group) {
			g.expectVote(false)
			g.pass(time.Hour)
			g.expectVote(false)
			g.pass(lostAfter, g.n1)
			g.expectVote(false)
			g.pass(1, g.n1)
			g.expectVote(true)
		},
		"a master is suspected from when it begins to shut down": func(g *group) {
			g.n1.Ending = true
			g.expectVote(true)
			g.exit(g.n1)
			g.expectVote(true)
		},
		"a master that has left the group is suspected": func(g *group) {
			g.servers = g.servers[1:]
			g.expectVote(true)
		},
		"an agent waits for the master's first reply": func(g *group) {
			*g.n1 = Server{Node: "n1", Addr: g.n1.Addr, AskedAt: g.now}
			g.expectVote(false)
		},
		"a demoted master is suspected, with or without its note": func(g *group) {
			g.n1.Master = false
			g.expectVote(true)
			g.n1.Note = Note{}
			g.expectVote(true)
		},
		"a master may lose its note, but not its process": func(g *group) {
			g.n1.Note = Note{}
			g.expectVote(false)
			g.n1.RunID = "other"
			g.expectVote(true)
		},
		"the barrier of an earlier term does not make a master": func(g *group) {
			g.n1.Note.Barrier.Term--
			g.expectVote(true)
		},
		"a master that cannot save is replaced only by a server that can": func(g *group) {
			g.n1.Note.Leaving = true
			g.expectVote(true)
			g.n2.Note.Leaving = true
			g.expectVote(false)
		},
		"only a healthy replica blames a master that does not remove a dead member": func(g *group) {
			g.exit(g.n3)
			g.expectVote(false)
			g.pass(stalledAfter * lostAfter)
			g.expectVote(false)
			g.pass(1)
			g.expectVote(true)
			g.n2.LinkUp = false
			g.expectVote(false)
			g.n2.LinkUp, g.n2.Fsyncs = true, false
			g.expectVote(false)
		},
		"a master is suspected if its barrier stays suspended": func(g *group) {
			g.n1.FullSyncs++
			g.expectVote(false)
			g.pass(time.Hour)
			g.expectVote(true)
		},
		"a master is suspected if it keeps a member that does not acknowledge": func(g *group) {
			g.write(200, g.n2)
			g.expectVote(false)
			g.pass(time.Hour)
			g.expectVote(true)
		},
		"before the first record, an agent votes only if no server can be a master": func(g *group) {
			g.store(noRecord(), g.servers...)
			g.expectVote(false)
			*g.n1 = Server{Node: "n1", Addr: g.n1.Addr, AskedAt: g.now} // its first reply is pending
			g.expectVote(false)
			g.exit(g.n1)
			g.expectVote(true)
		},
	})
}

func TestElection(t *testing.T) {
	const byN2 = "6 in term 6 of n2 with n1 n2 n3"
	scenarios(t, 3, map[string]func(*group){
		"a member takes a term, and is promoted once a majority has stored it": func(g *group) {
			g.loseMaster()
			g.expect(g.n2, "propose "+byN2)
			g.store(g.next(g.n2).Record)
			g.expect(g.n2, "store "+byN2)
			g.store(g.consul.Record, g.n2)
			g.expect(g.n2, "wait: reaches 1; start n1")
			g.store(g.consul.Record, g.n3)
			g.expect(g.n2, "promote")
			g.expect(g.n3, "wait: n2 is about to take over")
			g.n2.Master = true
			g.expect(g.n2, "lead: no acknowledgement from n1 and n3")
			g.expect(g.n3, "follow n2")
		},
		"one vote is not enough, and turns count from the second": func(g *group) {
			g.loseMaster()
			g.n2.Note.Suspects = false
			g.expect(g.n3, "wait")
			g.pass(time.Hour)
			g.expect(g.n3, "wait")
			g.n2.Note.Suspects = true
			g.pass(lostAfter - 1)
			g.expect(g.n3, "wait: n2 is about to take over")
			g.pass(1)
			g.expect(g.n3, "propose 6 in term 6 of n3 with n1 n2 n3")
			g.store(g.next(g.n2).Record, g.n2, g.n3)
			g.expect(g.n3, "wait: n2 is about to take over")
		},
		"the target of a switchover has a longer turn": func(g *group) {
			g.stepDownFor(g.n3)
			g.expect(g.n2, "wait: n3 is about to take over")
			g.pass(lostAfter + targetGrace - 1)
			g.expect(g.n2, "wait: n3 is about to take over")
			g.pass(1)
			g.expect(g.n2, "propose "+byN2)
		},
		"it keeps that turn when it is promoted": func(g *group) {
			g.stepDownFor(g.n3)
			g.store(g.next(g.n3).Record, g.servers...)
			g.n3.Master, g.n3.Priority = true, 0
			g.expect(g.n2, "wait: n3 is about to take over")
			g.pass(lostAfter)
			g.expect(g.n2, "wait: n3 is about to take over")
		},
		"the others learn of a term before its holder does": func(g *group) {
			g.stepDownFor(g.n3)
			g.store(g.next(g.n3).Record, g.n1, g.n2)
			g.expect(g.n2, "wait: n3 is about to take over")
			g.pass(lostAfter + targetGrace - 1)
			g.expect(g.n2, "wait: n3 is about to take over")
			g.pass(1)
			g.expect(g.n2, "propose 7 in term 7 of n2 with n1 n2 n3")
		},
		"also after a crash": func(g *group) {
			g.loseMaster()
			g.restart(g.n1, 100)
			g.store(g.next(g.n2).Record, g.n1, g.n3)
			g.expect(g.n3, "wait: n2 is about to take over")
			g.exit(g.n2)
			g.expect(g.n3, "propose 7 in term 7 of n3 with n1 n2 n3")
		},
		"the old master follows the holder, whose last reply predates its promotion": func(g *group) {
			g.stepDownFor(g.n3)
			g.store(g.next(g.n3).Record, g.servers...)
			g.n2.Offset++
			g.n1.Follows, g.n1.LinkUp, g.n1.Note.Barrier, g.n1.Note.Suspects = g.n3.Addr, true, nil, false
			g.expect(g.n2, "wait: n3 is about to take over")
		},
		"a target that has exited has none": func(g *group) {
			g.stepDownFor(g.n3)
			g.exit(g.n3)
			g.expect(g.n2, "propose "+byN2)
			g.expect(g.n1, "wait: n2 is about to take over")
			g.pass(lostAfter)
			g.expect(g.n1, "promote")
		},
		"a server that trusts the master does not stand": func(g *group) {
			g.n1.Note.Suspects, g.n3.Note.Suspects = true, true
			g.expect(g.n2, "wait")
		},
		"a server outside the set never gets a turn": func(g *group) {
			g.members(g.n1, g.n3)
			g.loseMaster()
			g.expect(g.n2, "wait: n3 is about to take over")
		},
		"silent servers and those without an agent do not vote": func(g *group) {
			g.pass(time.Hour, g.n1)
			g.n3.Note = Note{}
			g.expect(g.n2, "wait: start n1 or n3")
		},
		"without Consul": func(g *group) {
			g.loseMaster()
			g.consul.Failing = true
			g.expect(g.n2, "propose "+byN2+": Consul is unreachable")
		},
		"a restarted member waits for a second one": func(g *group) {
			g.members(g.n1, g.n2)
			g.loseMaster()
			g.restart(g.n2, 100)
			g.expect(g.n2, "wait: start n1, with an empty disk")
			g.restart(g.n1, 100)
			g.n1.Note.Copy = nil
			g.expect(g.n2, "wait: still loading")
		},
		"empty members do not erase the last copy": func(g *group) {
			g.members(g.n1, g.n2)
			g.loseMaster()
			g.restart(g.n2, 0)
			g.expect(g.n2, "wait: start n1")
			g.restart(g.n1, 0)
			g.expect(g.n1, "wait: mount their volumes")
			g.restart(g.n3, 100)
			g.expect(g.n1, "wait: mount their volumes")
			g.restart(g.n3, 0)
			g.expect(g.n1, "propose 6 in term 6 of n1 with n1 n2")
		},
		"the running master takes the first term": func(g *group) {
			g.store(noRecord(), g.servers...)
			g.exit(g.n3)
			g.expect(g.n2, "wait")
			g.expect(g.n1, "propose 1 in term 1 of n1 with n1 n2 n3")
			g.n1.Fsyncs = false
			g.expect(g.n1, "wait")
			g.n1.Fsyncs, g.n2.Follows = true, g.n3.Addr
			g.expect(g.n1, "wait")
			g.n2.Follows = fleet.Addr{}
			g.expect(g.n1, "propose 1 in term 1 of n1 with n1 n2 n3")
		},
		"the master fails before the first term": func(g *group) {
			g.store(noRecord(), g.servers...)
			for _, s := range g.servers {
				g.restart(s, 100)
			}
			g.expect(g.n1, "propose 1 in term 1 of n1 with n1 n2 n3")
			g.expect(g.n2, "wait: n1 is about to take over")
		},
		"the holder of a term yields to a later copy": func(g *group) {
			g.loseMaster()
			g.store(g.next(g.n2).Record, g.n2, g.n3)
			g.restart(g.n1, 100)
			g.n3.Offset++
			g.expect(g.n2, "wait: n3 is about to take over")
			g.expect(g.n3, "propose 7 in term 7 of n3 with n1 n2 n3")
		},
		"a master that has lost its barrier needs a new term": func(g *group) {
			g.n1.Note.Barrier = nil
			g.expect(g.n1, "propose 6 in term 6 of n1 with n1 n2 n3")
			g.exit(g.n2, g.n3)
			g.expect(g.n1, "wait: start n2 or n3")
		},
	})
}
