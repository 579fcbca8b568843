package insync

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const waitsForVolumes = "writes wait: the copies of all running members are outdated, because Consul has recorded later " +
	"changes: mount the right data volumes. To continue from n1, run this there: " +
	"redfleet fence redis-main-6379 --force await-newest. That discards all confirmed writes that this copy lacks"

// startFromOldCopies starts these servers from directories with version 5, while the real ones and Consul have version 7.
func (g *story) startFromOldCopies(servers ...*Server) {
	g.exit(g.servers...)
	g.consul.Record.Version, g.consul.Record.Term = 7, 6
	for _, s := range servers {
		g.restart(s, 100)
	}
}

// mountVolume restarts a server from its real directory, which has a later term.
func (g *story) mountVolume(s *Server) {
	g.restart(s, 200)
	s.RunID, s.Note.Copy.ReplID, s.Note.Copy.Term.Count = s.Node+"-third", "later", 3
	g.disks[s.Node], g.ages[s.Node] = g.consul.Record, Current
}

// allOutdated returns a group that has found all of its copies outdated.
func allOutdated(t *testing.T) *story {
	g := newStory(t)
	g.startFromOldCopies(g.servers...)
	g.run(40)
	return g
}

// run lets each running agent take that many steps.
func (g *story) run(steps int) {
	for range steps {
		g.pass(50 * time.Millisecond)
		for _, s := range g.servers {
			if !s.Exited {
				g.act(s)
			}
		}
	}
}

// expectMaster runs the agents for ten seconds. node is empty if no server may be promoted.
func (g *story) expectMaster(node string) {
	g.t.Helper()
	g.run(200)
	if got := joinNodes(where(g.facts(g.n1).servers(), func(s Server) bool { return s.Master }), " "); got != node {
		g.t.Errorf("the master is %q, want %q, after %q", got, node, g.log)
	}
}

func TestAllCopiesAreOutdated(t *testing.T) {
	g := newStory(t)
	g.startFromOldCopies(g.servers...)
	g.then(`
		n1 stores version 7
		n2 stores version 7
		n3 stores version 7
		n1 votes against n1
		n2 votes against n1
		n3 finds its directory outdated
		n1 finds its directory outdated
		n2 finds its directory outdated
		n3 votes against n1
		` + waitsForVolumes)
	// The disks now have Consul's version, but the finding outlasts the agents.
	clear(g.states)
	g.then(waitsForVolumes)
	g.mountVolume(g.n3)
	g.expectMaster("n3")
	for node, age := range g.ages {
		if age != Current {
			t.Errorf("%s has synced, but is %s", node, age)
		}
	}
}

func TestWhatEndsTheWaitForOutdatedCopies(t *testing.T) {
	for name, tc := range map[string]struct {
		then   func(g *story)
		master string
	}{
		"not another power failure": {func(g *story) { g.startFromOldCopies(g.servers...) }, ""},
		"not the loss of a node":    {func(g *story) { g.exit(g.n3) }, ""},
		"the command":               {func(g *story) { g.forced = "n1" }, "n1"},
		"not on another node":       {func(g *story) { g.forced = "n2" }, ""},
		"a volume, despite the command": {func(g *story) {
			g.mountVolume(g.n3)
			g.run(3)
			g.forced = "n1"
		}, "n3"},
		"a volume, even if the old copies were written later": {func(g *story) {
			g.mountVolume(g.n3)
			for _, s := range []*Server{g.n1, g.n2} {
				s.Note.Copy.Stale, s.Note.Copy.At = true, 999
			}
		}, "n3"},
		"not a volume that is still loading": {func(g *story) {
			g.mountVolume(g.n3)
			g.n3.Loading, g.n3.Note.Copy, g.forced = true, nil, "n1"
		}, ""},
		"not a volume that its server has not loaded": {func(g *story) {
			g.ages["n3"], g.n3.Note.Skipped, g.n3.Note.Copy = Current, true, &Copy{Data: true}
		}, ""},
		"not the volume of a server outside the set": {func(g *story) {
			delete(g.consul.Record.Set, "n3")
			g.mountVolume(g.n3)
		}, ""},
		"not a volume that fails during its election": {func(g *story) {
			g.mountVolume(g.n3)
			for g.consul.Record.Version == 7 {
				g.run(1)
			}
			g.exit(g.n3)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			g := allOutdated(t)
			tc.then(g)
			g.expectMaster(tc.master)
		})
	}
}

func TestWhenCopiesCountAsOutdated(t *testing.T) {
	for name, tc := range map[string]struct {
		start  func(g *story)
		master string
	}{
		"two start before the third": {func(g *story) { g.startFromOldCopies(g.n1, g.n2) }, ""},
		"one directory is empty": {func(g *story) {
			g.startFromOldCopies(g.servers...)
			g.restart(g.n3, 0)
			g.disks["n3"] = noRecord()
		}, ""},
		"not one version behind": {func(g *story) {
			g.startFromOldCopies(g.servers...)
			g.consul.Record.Version = 6
		}, "n1"},
		"not after an operator has given up the data": {func(g *story) {
			g.startFromOldCopies()
			for _, s := range g.servers {
				g.restart(s, 0)
				g.disks[s.Node] = noRecord()
			}
		}, "n1"},
		"not while a member is intact": {func(g *story) {
			intact := *g.n3
			g.startFromOldCopies(g.n1, g.n2)
			*g.n3 = intact
		}, "n3"},
		"not a member whose agent was down, if one other disk is empty": {func(g *story) {
			delete(g.consul.Record.Set, "n3")
			g.startFromOldCopies(g.servers...)
			g.restart(g.n1, 0)
			g.disks["n1"], g.disks["n3"] = noRecord(), g.consul.Record
		}, "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			g := newStory(t)
			tc.start(g)
			g.expectMaster(tc.master)
		})
	}
}

// TestPowerFailuresNeverLookLikeOldCopies cuts the power again and again, at any step of an election. Some nodes and agents
// stay down in between.
func TestPowerFailuresNeverLookLikeOldCopies(t *testing.T) {
	skipped := 0
	for seed := range uint64(25) {
		g, r := newStory(t), rand.New(rand.NewPCG(seed, 0))
		powerOn := func(cut int, servers []*Server) {
			g.exit(g.servers...)
			for _, s := range servers {
				g.restart(s, 100)
				s.RunID += string(rune('a' + cut))
			}
		}
		for cut := range 10 {
			off := r.IntN(5)
			powerOn(cut, slices.DeleteFunc(slices.Clone(g.servers), func(s *Server) bool { return slices.Index(g.servers, s) == off }))
			for range r.IntN(60) {
				g.pass(20 * time.Millisecond)
				if s := g.servers[r.IntN(3)]; !s.Exited {
					g.act(s)
				}
				if g.ages["n1"] == Outdated || g.ages["n2"] == Outdated || g.ages["n3"] == Outdated {
					t.Fatalf("seed %d: %q", seed, g.log)
				}
			}
			if g.ages["n3"] == Behind {
				skipped++
			}
		}
		powerOn(10, g.servers)
		g.run(40)
		if !g.n1.Master && !g.n2.Master && !g.n3.Master {
			t.Fatalf("seed %d: no master after %q", seed, g.log)
		}
	}
	if skipped == 0 {
		t.Error("no server has ever skipped a version")
	}
}

func TestMaySwitchDirectory(t *testing.T) {
	expect := func(g *story, s *Server, covering Age, want bool) {
		g.t.Helper()
		f := g.facts(s)
		if got := g.state(s).MaySwitchDirectory(f, covering); got != want {
			g.t.Errorf("%s may restart: %t", s.Node, got)
		}
	}
	t.Run("before it has received anything", func(t *testing.T) {
		g := allOutdated(t)
		expect(g, g.n1, Behind, true)
		g.n1.Note.Age = Current
		expect(g, g.n1, Current, true)
		expect(g, g.n1, Behind, false)
	})
	t.Run("one at a time, once the master has its volume", func(t *testing.T) {
		g := allOutdated(t)
		g.mountVolume(g.n3)
		g.expectMaster("n3")
		g.n1.Note.Skipped, g.n2.Note.Skipped = true, true
		expect(g, g.n1, Behind, true)
		expect(g, g.n2, Behind, false)
		expect(g, g.n3, Behind, false)
		g.n1.Note.Skipped = false
		expect(g, g.n2, Behind, true)
		g.n3.Note.Skipped = true
		expect(g, g.n2, Behind, false)
	})
	t.Run("not after the command", func(t *testing.T) {
		g := allOutdated(t)
		g.forced = "n1"
		g.expectMaster("n1")
		expect(g, g.n2, Current, false)
	})
	t.Run("not in a group that was never outdated", func(t *testing.T) {
		g := newStory(t)
		expect(g, g.n2, Current, false) // its agent has just started
		g.run(1)
		expect(g, g.n2, Current, false)
	})
}
