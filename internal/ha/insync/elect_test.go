package insync

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestVotes(t *testing.T) {
	stall := func(d time.Duration, edit func(*group)) func(*group) {
		return func(g *group) {
			g.exit(g.n3)
			g.next(g.n2)
			g.pass(d)
			edit(g)
		}
	}
	first := func(edit func(*group)) func(*group) {
		return func(g *group) { g.store(noRecord(), g.servers...); edit(g) }
	}
	nothing := func(*group) {}
	for name, tc := range map[string]struct {
		edit     func(*group)
		suspects bool
	}{
		"a working master":             {func(g *group) { g.next(g.n2); g.pass(time.Hour) }, false},
		"it has exited":                {func(g *group) { g.exit(g.n1) }, true},
		"it has left the group":        {func(g *group) { g.servers = g.servers[1:] }, true},
		"briefly silent":               {func(g *group) { g.pass(lostAfter, g.n1) }, false},
		"silent for too long":          {func(g *group) { g.pass(lostAfter+1, g.n1) }, true},
		"its first reply is pending":   {func(g *group) { *g.n1 = Server{Node: "n1", Addr: g.n1.Addr, AskedAt: g.now} }, false},
		"its note was deleted":         {func(g *group) { g.n1.Note = Note{} }, false},
		"restarted as a master":        {func(g *group) { g.n1.Note, g.n1.RunID = Note{}, "other" }, true},
		"demoted, without a note":      {func(g *group) { g.n1.Note, g.n1.Master = Note{}, false }, true},
		"demoted":                      {func(g *group) { g.n1.Master = false }, true},
		"an earlier term's barrier":    {func(g *group) { g.n1.Note.Barrier.Term-- }, true},
		"shutting down":                {func(g *group) { g.n1.Ending = true }, true},
		"it cannot save":               {func(g *group) { g.n1.Note.Leaving = true }, true},
		"nor can the voter":            {func(g *group) { g.n1.Note.Leaving, g.n2.Note.Leaving = true, true }, false},
		"briefly stalled":              {stall(4*lostAfter, nothing), false},
		"stalled":                      {stall(4*lostAfter+1, nothing), true},
		"stalled by the voter's link":  {stall(time.Hour, func(g *group) { g.n2.LinkUp = false }), false},
		"stalled by the voter's disk":  {stall(time.Hour, func(g *group) { g.n2.Fsyncs = false }), false},
		"no record yet":                {first(nothing), false},
		"no record, and no master":     {first(func(g *group) { g.exit(g.n1) }), true},
		"no record, and no reply yet":  {first(func(g *group) { g.exit(g.n1); g.n1.Exited = false }), false},
		"its barrier stays suspended":  {func(g *group) { g.n1.FullSyncs++; g.next(g.n2); g.pass(time.Hour) }, true},
		"a member stops acknowledging": {func(g *group) { g.write(200, g.n2); g.next(g.n2); g.pass(time.Hour) }, true},
	} {
		g := serving(t, 3)
		tc.edit(g)
		if step := g.next(g.n2); step.Do == Follow {
			g.n2.Follows = step.Master
			g.next(g.n2)
		}
		if g.n2.Note.Suspects != tc.suspects {
			t.Errorf("%s: the vote is %t", name, !tc.suspects)
		}
	}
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
		},
		"a master that has lost its barrier needs a new term": func(g *group) {
			g.n1.Note.Barrier = nil
			g.expect(g.n1, "propose 6 in term 6 of n1 with n1 n2 n3")
			g.exit(g.n2, g.n3)
			g.expect(g.n1, "wait: start n2 or n3")
		},
	})
}

func TestCandidates(t *testing.T) {
	upgrading := func(g *group) {
		g.n2.Note.Engine, g.n3.Note.Engine = EngineOf("redis", "8.0.2"), EngineOf("redis", "7.4.7")
	}
	master := *serving(t, 3).n1
	stepDown := func(g *group) { *g.n1 = master; g.n1.Master = false }
	switchoverToN3 := func(g *group) { *g.n1 = master; g.stepDownFor(g.n3) }
	// n3 has the highest position, but the others were written later.
	unordered := func(g *group) {
		for i, s := range g.servers {
			c := g.restart(s, int64(10+i))
			c.Stale, c.At = s != g.n3, int64(50-i)
		}
	}
	claim := func(g *group, s *Server) {
		r := g.consul.Record
		r.Master, r.MasterRunID = s.Node, s.RunID
		g.store(r, g.n2, g.n3)
	}
	for name, tc := range map[string]struct {
		edit func(*group)
		want string
	}{
		"by name":                      {func(*group) {}, "n2 n3"},
		"by priority":                  {func(g *group) { g.n3.Priority = 1 }, "n3 n2"},
		"priority 0 is last":           {func(g *group) { g.n2.Priority = 0 }, "n3 n2"},
		"a leaving one is last":        {func(g *group) { g.n2.Note.Leaving = true }, "n3 n2"},
		"by offset":                    {func(g *group) { g.n3.Offset, g.n2.Priority = 101, 1 }, "n3 n2"},
		"the holder of the term":       {func(g *group) { claim(g, g.n3) }, "n3 n2"},
		"the older engine":             {func(g *group) { upgrading(g); g.n2.Offset++ }, "n3 n2"},
		"with an agent of 0.4.0":       {func(g *group) { upgrading(g); g.n3.Note.Engine = Engine{} }, "n2 n3"},
		"a switchover in upgrades":     {func(g *group) { upgrading(g); stepDown(g); g.n1.Note.Engine = g.n3.Note.Engine }, "n2 n3 n1"},
		"later in that switchover":     {func(g *group) { upgrading(g); stepDown(g); claim(g, g.n2) }, "n2 n3"},
		"a stalled master in upgrades": {func(g *group) { upgrading(g); *g.n1 = master }, "n3 n2"},
		"a master that still leads":    {func(g *group) { *g.n1 = master }, "n2 n3"},

		"a switchover's target whose reply is older": {func(g *group) { switchoverToN3(g); g.n2.Offset++ }, "n3 n2 n1"},
		"that switchover with an agent of 0.4.0": {func(g *group) {
			switchoverToN3(g)
			g.n2.Offset, g.n2.Note.Engine = 101, Engine{}
		}, "n2 n3 n1"},
		"a crash before that switchover": {func(g *group) { switchoverToN3(g); g.exit(g.n1); g.n2.Offset++ }, "n2 n3"},

		"shutting down":        {func(g *group) { g.n2.Ending = true }, "n3"},
		"loading":              {func(g *group) { g.n2.Loading = true }, "n3"},
		"without fsync":        {func(g *group) { g.n2.Fsyncs = false }, "n3"},
		"a write was skipped":  {func(g *group) { g.n2.Note.Skipped = true }, "n3"},
		"its first rewrite":    {func(g *group) { g.n2.Rewrite = 1 }, "n3"},
		"an ordinary rewrite":  {func(g *group) { g.n2.Rewrite, g.n2.Note.SafeRewrite, g.n3.Note.SafeRewrite = 2, 2, 1 }, "n2 n3"},
		"restarted and alone":  {func(g *group) { g.restart(g.n2, 100) }, "n3"},
		"restarted, promoted":  {func(g *group) { g.restart(g.n3, 100); claim(g, g.n3); g.n3.Master = true }, "n3 n2"},
		"restarted, with term": {func(g *group) { g.restart(g.n3, 100); claim(g, g.n3) }, "n2"},
		"restarted as master":  {func(g *group) { g.restart(g.n3, 100); g.n3.Master = true }, "n2"},

		"an intact one goes first":   {func(g *group) { g.n3.Note.Copy = g.restart(g.n2, 100); g.n2.Offset = 999 }, "n3 n2"},
		"the later of two restarted": {func(g *group) { g.restart(g.n2, 99); g.restart(g.n3, 100) }, "n3"},
		"an empty witness":           {func(g *group) { g.restart(g.n2, 0); g.restart(g.n3, 100) }, "n3"},
		"a history without keys":     {func(g *group) { g.restart(g.n2, 0); g.restart(g.n3, 100).Data = false }, "n3"},
		"keys without a history":     {func(g *group) { g.restart(g.n2, 0); g.restart(g.n3, 0).Data = true }, "n3"},
		"two empty copies":           {func(g *group) { g.restart(g.n2, 0); g.restart(g.n3, 0) }, ""},
		"only empty copies":          {func(g *group) { g.restart(g.n1, 0); g.restart(g.n2, 0); g.restart(g.n3, 0) }, "n1 n2 n3"},
		"a witness outside the set":  {func(g *group) { g.members(g.n1, g.n2); g.restart(g.n2, 100); g.restart(g.n3, 9) }, ""},
		"a later copy outside it": {func(g *group) {
			g.members(g.n1, g.n2)
			g.restart(g.n1, 8)
			g.restart(g.n2, 9)
			g.restart(g.n3, 100)
		}, "n2"},

		"a stale loser":                 {func(g *group) { g.restart(g.n2, 99).Stale = true; g.restart(g.n3, 100) }, ""},
		"a stale winner":                {func(g *group) { g.restart(g.n2, 99); g.restart(g.n3, 100).Stale = true }, "n3"},
		"all present: the last written": {unordered, "n1"},
		"unless it was rolled back":     {func(g *group) { unordered(g); g.n1.Note.Copy.Forgot = true }, "n2"},
		"or another has a witness":      {func(g *group) { unordered(g); g.n2.Note.Copy.Stale = false }, "n3"},
		"never one known to be behind": {func(g *group) {
			unordered(g)
			g.n1.Note.Copy.Stale, g.n2.Fsyncs, g.n3.Fsyncs = false, false, false
		}, ""},
	} {
		g := serving(t, 3)
		g.loseMaster()
		tc.edit(g)
		f := g.facts(g.n2)
		if got := joinNodes(f.candidates(f.storing(f.Stored)), " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
