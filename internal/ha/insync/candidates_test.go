package insync

import "testing"

// expectCandidates checks which servers may take over, best first.
func (g *group) expectCandidates(want string) {
	g.t.Helper()
	f := g.facts(g.n2)
	if got := joinNodes(f.candidates(f.storing(f.Stored)), " "); got != want {
		g.t.Errorf("the candidates are %q, want %q", got, want)
	}
}

// giveTerm makes a server the holder of the term, in the records of n2 and n3.
func (g *group) giveTerm(s *Server) {
	r := g.consul.Record
	r.Master, r.MasterRunID = s.Node, s.RunID
	g.store(r, g.n2, g.n3)
}

func TestOrderOfCandidates(t *testing.T) {
	older, newer := EngineOf("redis", "7.4.7"), EngineOf("redis", "8.0.2")
	scenarios(t, 3, map[string]func(*group){
		"name, term, priority, offset and engine each override the one before": func(g *group) {
			g.loseMaster()
			g.expectCandidates("n2 n3")
			g.giveTerm(g.n3)
			g.expectCandidates("n3 n2")
			g.n2.Priority = 1
			g.expectCandidates("n2 n3")
			g.n3.Offset++
			g.expectCandidates("n3 n2")
			g.n2.Note.Engine, g.n3.Note.Engine = older, newer
			g.expectCandidates("n2 n3")
			g.n2.Note.Engine = Engine{} // no engine counts unless all are known
			g.expectCandidates("n3 n2")
		},
		"a server that has priority 0 or is leaving goes last": func(g *group) {
			g.loseMaster()
			g.n2.Priority = 0
			g.expectCandidates("n3 n2")
			g.n2.Priority, g.n2.Note.Leaving = 100, true
			g.expectCandidates("n3 n2")
		},
		"an intact member goes before a restarted one": func(g *group) {
			g.loseMaster()
			g.n3.Note.Copy = g.restart(g.n2, 100)
			g.n2.Offset = 999
			g.expectCandidates("n3 n2")
		},
		"the engine counts after a failure, but not in a switchover": func(g *group) {
			g.n1.Note.Engine, g.n2.Note.Engine, g.n3.Note.Engine = older, newer, older
			g.expectCandidates("n3 n2")
			g.n1.Master = false
			g.expectCandidates("n2 n3 n1")
			g.giveTerm(g.n2)
			g.expectCandidates("n2 n3")
		},
		"the target of a switchover goes first, unless the master crashes": func(g *group) {
			g.stepDownFor(g.n3)
			g.n2.Offset++
			g.expectCandidates("n3 n2 n1")
			g.exit(g.n1)
			g.expectCandidates("n2 n3")
		},
		"the target does not count if a note has no engine": func(g *group) {
			g.stepDownFor(g.n3)
			g.n2.Offset, g.n2.Note.Engine = 101, Engine{}
			g.expectCandidates("n2 n3 n1")
		},
	})
}

func TestCandidatesHaveTheirDataOnDisk(t *testing.T) {
	for name, tc := range map[string]struct {
		n2   func(*Server)
		want string
	}{
		"shutting down":            {func(s *Server) { s.Ending = true }, "n3"},
		"loading":                  {func(s *Server) { s.Loading = true }, "n3"},
		"without fsync":            {func(s *Server) { s.Fsyncs = false }, "n3"},
		"a write was skipped":      {func(s *Server) { s.Note.Skipped = true }, "n3"},
		"during its first rewrite": {func(s *Server) { s.Rewrite = 1 }, "n3"},
		"during a later rewrite":   {func(s *Server) { s.Rewrite, s.Note.SafeRewrite = 2, 2 }, "n2 n3"},
		"after a later rewrite":    {func(s *Server) { s.Note.SafeRewrite = 2 }, "n2 n3"},
	} {
		t.Run(name, func(t *testing.T) {
			g := serving(t, 3)
			g.loseMaster()
			tc.n2(g.n2)
			g.expectCandidates(tc.want)
		})
	}
}

// restartUnordered restarts all servers. n3 has the highest position, but the others are stale and were written later.
func (g *group) restartUnordered() {
	for i, s := range g.servers {
		c := g.restart(s, int64(10+i))
		c.Stale, c.At = s != g.n3, int64(50-i)
	}
}

func TestRestartedCandidates(t *testing.T) {
	scenarios(t, 3, map[string]func(*group){
		"without a witness, a server is a candidate only once it has been promoted in its own term": func(g *group) {
			g.loseMaster()
			g.restart(g.n3, 100)
			g.expectCandidates("n2")
			g.n3.Master = true
			g.expectCandidates("n2")
			g.giveTerm(g.n3)
			g.expectCandidates("n3 n2")
			g.n3.Master = false
			g.expectCandidates("n2")
		},
		"the later of two copies wins, unless the earlier position is stale": func(g *group) {
			g.loseMaster()
			earlier, later := g.restart(g.n2, 99), g.restart(g.n3, 100)
			g.expectCandidates("n3")
			later.Stale = true
			g.expectCandidates("n3")
			earlier.Stale, later.Stale = true, false
			g.expectCandidates("")
		},
		"an empty disk is a witness for any copy with a history or keys": func(g *group) {
			g.loseMaster()
			g.restart(g.n2, 0)
			g.restart(g.n3, 100)
			g.expectCandidates("n3")
			g.restart(g.n3, 100).Data = false
			g.expectCandidates("n3")
			g.restart(g.n3, 0).Data = true
			g.expectCandidates("n3")
		},
		"empty disks wait for every member": func(g *group) {
			g.loseMaster()
			g.restart(g.n2, 0)
			g.restart(g.n3, 0)
			g.expectCandidates("")
			g.restart(g.n1, 0)
			g.expectCandidates("n1 n2 n3")
		},
		"a copy outside the set is neither a witness nor a rival": func(g *group) {
			g.members(g.n1, g.n2)
			g.loseMaster()
			g.restart(g.n2, 9)
			g.restart(g.n3, 7)
			g.expectCandidates("")
			g.restart(g.n1, 8)
			g.restart(g.n3, 100)
			g.expectCandidates("n2")
		},
		"with every member present and no witness, the last written copy wins": func(g *group) {
			g.restartUnordered()
			g.expectCandidates("n1")
			g.n1.Note.Copy.Forgot = true // it was rolled back
			g.expectCandidates("n2")
			g.n2.Note.Copy.Stale = false // it is now a witness for n3
			g.expectCandidates("n3")
		},
		"a copy that is known to be behind never wins": func(g *group) {
			g.restartUnordered()
			g.n1.Note.Copy.Stale, g.n2.Fsyncs, g.n3.Fsyncs = false, false, false
			g.expectCandidates("")
		},
	})
}
