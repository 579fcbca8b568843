package insync

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// The tests in this file run all agents of a group together, and list what they do. Start reading here.

func TestMasterCrashesAndReturns(t *testing.T) {
	g := newStory(t)
	// n2 is promoted only once a majority has stored its term and has left n1.
	g.exit(g.n1)
	g.then(`
		n2 votes against n1
		n3 votes against n1
		n2 proposes version 6: master n2, set [n1 n2 n3]
		n3 stores version 6
		n2 stores version 6
		n3 detaches
		n2 detaches
		n2 is promoted
		n2 sets its barrier to [n1 n3]
		n3 follows n2
		n2 proposes version 7: master n2, set [n2 n3]
		n3 stores version 7
		n2 stores version 7
		n2 sets its barrier to [n3]
		n2 confirms writes`)
	// The record on n1's disk still names it as master.
	g.restart(g.n1, 100)
	g.then(`
		n1 stores version 7
		n1 follows n2
		n2 sets its barrier to [n1 n3]
		n2 proposes version 8: master n2, set [n1 n2 n3]
		n3 stores version 8
		n1 stores version 8
		n2 stores version 8
		n2 confirms writes`)
}

func TestReplicaCrashesAndReturns(t *testing.T) {
	g := newStory(t)
	// It leaves the record before the barrier.
	g.exit(g.n3)
	g.then(`
		n1 proposes version 6: master n1, set [n1 n2]
		n2 stores version 6
		n1 stores version 6
		n1 sets its barrier to [n2]
		n1 confirms writes`)
	// It enters the barrier before the record.
	g.restart(g.n3, 100)
	g.then(`
		n3 stores version 6
		n3 follows n1
		n1 sets its barrier to [n2 n3]
		n1 proposes version 7: master n1, set [n1 n2 n3]
		n2 stores version 7
		n3 stores version 7
		n1 stores version 7
		n1 confirms writes`)
}

func TestPowerFailureWhileAReplicaIsDown(t *testing.T) {
	g := newStory(t)
	g.exit(g.n2)
	g.then(`
		n1 proposes version 6: master n1, set [n1 n3]
		n3 stores version 6
		n1 stores version 6
		n1 sets its barrier to [n3]
		n1 confirms writes`)
	// A majority returns. But n2 lacks this write, and cannot show that n3's disk was not rolled back.
	g.write(200, g.n3)
	g.exit(g.n1, g.n3)
	g.restart(g.n2, 100)
	g.restart(g.n3, 200)
	g.then(`
		n2 stores version 6
		n3 votes against n1
		n2 votes against n1
		writes wait: no running server is known to have every confirmed write; start n1, with an empty disk if necessary, which loses any writes that only it has`)
	// n1 has lost its files. At most one disk is faulty, so n3's is intact.
	g.restart(g.n1, 0)
	g.then(`
		n1 votes against n1
		n3 proposes version 7: master n3, set [n1 n3]
		n1 stores version 7
		n2 stores version 7
		n3 stores version 7
		n3 is promoted
		n3 sets its barrier to [n1]
		n1 follows n3
		n2 follows n3
		n3 sets its barrier to [n1 n2]
		n3 proposes version 8: master n3, set [n1 n2 n3]
		n1 stores version 8
		n2 stores version 8
		n3 stores version 8
		n3 confirms writes`)
}

// story is a group whose agents carry out their steps.
type story struct {
	*group
	disks map[string]Record
	ages  map[string]Age
	// forced is the node on which an operator runs fence --force.
	forced string
	log    []string
}

func newStory(t *testing.T) *story {
	g := &story{group: serving(t, 3), disks: map[string]Record{}, ages: map[string]Age{}}
	for _, s := range g.servers {
		g.disks[s.Node] = s.Note.Record
	}
	return g
}

// restart starts a server detached and without a note, with files at an offset.
func (g *story) restart(s *Server, offset int64) {
	s.Note = Note{Local: Local{Copy: g.group.restart(s, offset)}}
}

// then runs the agents in turn for two seconds, and compares what they did, and how that ended, with want.
func (g *story) then(want string) {
	g.t.Helper()
	g.log = nil
	var waiting string
	for range 40 {
		g.pass(50 * time.Millisecond)
		for _, s := range g.servers {
			if !s.Exited {
				waiting = g.act(s).Waiting
			}
		}
	}
	outcome := "writes wait: " + waiting
	for _, s := range g.servers {
		if _, ok := Confirmed(*s); ok {
			outcome = s.Node + " confirms writes"
		}
	}
	lines := strings.Split(strings.ReplaceAll(strings.TrimSpace(want), "\t", ""), "\n")
	if diff := cmp.Diff(lines, append(g.log, outcome)); diff != "" {
		g.t.Errorf("the story differs (-want +got):\n%s", diff)
	}
}

// act carries out the next step of a server's agent.
func (g *story) act(s *Server) Step {
	f := g.facts(s)
	f.Stored, f.Local.Age, f.Forced = g.disks[s.Node], g.ages[s.Node], g.forced == s.Node
	f.Instance = "redis-main-6379"
	step := g.state(s).Next(f)
	switch r := step.Record; step.Do {
	case Propose:
		if r.Version > g.consul.Record.Version {
			g.consul.Record = r
			g.logf(s, "proposes version %d: master %s, set %v", r.Version, r.Master, r.Members())
		}
	case Store:
		if !r.Equal(f.Stored) {
			g.logf(s, "stores version %d", r.Version)
		}
		if step.Age == Outdated && f.Local.Age != Outdated {
			g.logf(s, "finds its directory outdated")
		}
		g.disks[s.Node], g.ages[s.Node] = r, step.Age
	case Follow:
		g.follow(s, step.Master)
	case Promote:
		s.Master, s.ReplID, s.Acknowledged = true, "of "+s.RunID, map[fleet.Addr]int64{}
		g.logf(s, "is promoted")
	case Publish:
		if step.Note.Suspects && !s.Note.Suspects {
			g.logf(s, "votes against %s", step.Note.Record.Master)
		}
		if !slices.Equal(awaited(step.Note), awaited(s.Note)) {
			g.logf(s, "sets its barrier to %v", awaited(step.Note))
		}
		s.Note = step.Note
	}
	return step
}

func (g *story) follow(s *Server, addr fleet.Addr) {
	s.Master, s.Follows, s.LinkUp = false, addr, false
	for _, master := range g.servers {
		delete(master.Acknowledged, s.Addr)
		if master.Addr == addr {
			s.LinkUp, s.ReplID, s.Offset = true, master.ReplID, master.Offset
			master.Acknowledged[s.Addr] = s.Offset
			g.logf(s, "follows %s", master.Node)
		}
	}
	if !s.LinkUp {
		g.logf(s, "detaches")
	}
}

func (g *story) logf(s *Server, format string, args ...any) {
	g.log = append(g.log, s.Node+" "+fmt.Sprintf(format, args...))
}

func awaited(n Note) []string {
	if n.Barrier == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(n.Barrier.Replicas))
}
