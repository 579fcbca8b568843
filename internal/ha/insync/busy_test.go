package insync

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// votesAfter lets the master stay silent for a time, and checks whether n2 then votes against it.
func (g *group) votesAfter(d time.Duration, want bool) {
	g.t.Helper()
	g.pass(d, g.n1)
	if g.next(g.n2); g.n2.Note.Suspects != want {
		g.t.Errorf("after a silence of %s, the vote is %v", g.now.Sub(g.n1.AskedAt), !want)
	}
}

// newTerm stands for a failover. It keeps n1 as master, so that a story can continue.
func (g *group) newTerm() {
	r := g.consul.Record
	r.Version++
	r.Term, g.n1.Note.Barrier.Term, g.n1.Note.Barrier.Version = r.Version, r.Version, r.Version
	g.store(r, g.servers...)
	g.pass(0)
	g.next(g.n2)
}

func TestBusyMaster(t *testing.T) {
	scenarios(t, 3, map[string]func(*group){
		"it keeps its role for a limited time": func(g *group) {
			g.n1.Reachable = true
			g.expect(g.n2, "wait")
			g.votesAfter(fleet.MaxBusy, false)
			g.expect(g.n2, "wait: the master on n1 is busy")
			g.votesAfter(1, true)
		},
		"an unreachable one does not": func(g *group) { g.votesAfter(lostAfter+1, true) },
		"nor one that is shutting down": func(g *group) {
			g.n1.Reachable, g.n1.Ending = true, true
			g.votesAfter(lostAfter+1, true)
		},
		"nor one that has restarted": func(g *group) {
			g.loseMaster()
			g.restart(g.n1, 100)
			g.n1.Reachable = true
			g.votesAfter(lostAfter+1, true)
		},
		"the busy time does not count as a failure to confirm": func(g *group) {
			g.n1.Reachable = true
			g.write(200)
			g.next(g.n2)
			g.votesAfter(10*lostAfter, false)
			g.pass(3 * lostAfter)
			g.votesAfter(0, false)
		},
		"a master that resumes removes no replica": func(g *group) {
			g.write(200, g.n2)
			g.next(g.n1)
			g.pass(10 * lostAfter)
			g.stalled = true
			g.expect(g.n1, "lead")
		},
		"an explicit limit grows with each failover, and is restored later": func(g *group) {
			g.n1.Reachable, g.busyFor = true, lostAfter
			for _, limit := range []time.Duration{lostAfter, 4 * lostAfter, 16 * lostAfter, fleet.MaxBusy, fleet.MaxBusy} {
				g.votesAfter(limit, false)
				g.votesAfter(1, true)
				g.newTerm()
			}
			g.pass(busyResetAfter - 2*lostAfter)
			g.votesAfter(2*lostAfter, false)
			g.votesAfter(1, true)
		},
		"other failovers do not extend it": func(g *group) {
			g.busyFor = 2 * lostAfter
			g.votesAfter(3*lostAfter, true)
			g.newTerm()
			g.n1.Reachable = true
			g.votesAfter(2*lostAfter, false)
			g.newTerm()
			g.votesAfter(2*lostAfter+1, true)
		},
	})
}

func TestRestartedReplicaAttachesWithACompleteAOF(t *testing.T) {
	g := serving(t, 3)
	g.restart(g.n3, 100)
	g.n3.Loading = true
	g.expect(g.n3, "wait")
	g.n3.Loading, g.n3.AOFOff = false, true
	g.expect(g.n3, "wait")
	g.n3.AOFOff, g.n3.Rewrite = false, 1
	g.expect(g.n3, "wait")
	g.n3.Note.SafeRewrite = 1
	g.expect(g.n3, "follow n1")
	g.n3.Rewrite = 0
	g.expect(g.n3, "follow n1")

	g.n3.Rewrite, g.n3.Follows = 2, g.n2.Addr
	g.expect(g.n3, "follow n1") // a wrong master is always left
	g.next(g.n2)
	g.n2.Rewrite, g.n2.LinkUp, g.n2.Follows = 1, false, fleet.Addr{}
	g.expect(g.n2, "follow n1") // after a failover, the new master checks its AOF
}
