package insync

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

const lostAfter = time.Second

// group is a snapshot of a group's servers, which a test edits before it asks one agent for its next step.
type group struct {
	t       *testing.T
	now     time.Time
	servers []*Server
	consul  Consul
	states  map[string]*State
	// These are passed in the facts.
	busyFor              time.Duration
	stalled, maintenance bool
	// n1 to n3 are the first servers.
	n1, n2, n3 *Server
}

// serving returns a group in which n1 leads term 4, and all servers are members of version 5 at offset 100.
func serving(t *testing.T, size int) *group {
	g := &group{t: t, now: time.Unix(1000, 0), busyFor: fleet.MaxBusy, states: map[string]*State{}}
	for i := range size {
		node := fmt.Sprint("n", i+1)
		g.servers = append(g.servers, &Server{
			Node: node, Addr: fleet.Addr{Host: node}, AskedAt: g.now, RunID: node + "-first", Note: Note{RunID: node + "-first"},
			Follows: fleet.Addr{Host: "n1"}, LinkUp: true, ReplID: "history", Offset: 100, Priority: 100, Fsyncs: true,
		})
	}
	g.n1, g.n2, g.n3 = g.servers[0], g.servers[1], g.servers[2]
	g.n1.Master, g.n1.LinkUp, g.n1.Follows, g.n1.Acknowledged = true, false, fleet.Addr{}, map[fleet.Addr]int64{}
	g.write(100, g.servers[1:]...)
	g.members(g.servers...)
	return g
}

// members replaces the in-sync set and the barrier.
func (g *group) members(servers ...*Server) {
	r := Record{GroupID: "group", Generation: 1, Version: 5, Term: 4, Master: "n1", MasterRunID: "n1-first", Set: map[string]string{}}
	g.n1.Note.Barrier = &Barrier{Term: 4, Version: 5, ReplID: "history", Replicas: map[string]fleet.Addr{}}
	for _, s := range servers {
		if r.Set[s.Node] = s.RunID; s != g.n1 {
			g.n1.Note.Barrier.Replicas[s.Node] = s.Addr
		}
	}
	g.store(r, g.servers...)
}

func (g *group) store(r Record, servers ...*Server) {
	g.consul.Record, g.consul.AskedAt = r, g.now
	for _, s := range servers {
		s.Note.Record = r
	}
}

// write advances the master to an offset, which these replicas acknowledge.
func (g *group) write(offset int64, replicas ...*Server) {
	g.n1.Offset = offset
	for _, s := range replicas {
		s.Offset, g.n1.Acknowledged[s.Addr] = offset, offset
	}
}

// pass advances the time, during which Consul and all but the silent servers respond.
func (g *group) pass(d time.Duration, silent ...*Server) {
	g.now = g.now.Add(d)
	g.consul.AskedAt = g.now
	last := map[*Server]time.Time{}
	for _, s := range g.servers {
		last[s], s.AskedAt = s.AskedAt, g.now
	}
	for _, s := range silent {
		s.AskedAt = last[s]
	}
}

func (g *group) exit(servers ...*Server) {
	for _, s := range servers {
		*s = Server{Node: s.Node, Addr: s.Addr, AskedAt: g.now, Exited: true}
		delete(g.n1.Acknowledged, s.Addr)
	}
}

// loseMaster ends n1, and makes the others vote against it.
func (g *group) loseMaster() {
	g.exit(g.n1)
	for _, s := range g.servers[1:] {
		s.LinkUp, s.Follows, s.Note.Suspects = false, fleet.Addr{}, true
	}
}

// stepDownFor detaches all servers for a switchover.
func (g *group) stepDownFor(target *Server) {
	target.Priority = fleet.PreferredPriority
	for _, s := range g.servers {
		s.Master, s.LinkUp, s.Follows, s.Engine = false, false, fleet.Addr{}, EngineOf("redis", "8.0.2")
		s.Note.Suspects, s.Note.Engine = true, s.Engine
	}
}

// restart starts a server detached, with files at an offset. At 0 they are empty.
func (g *group) restart(s *Server, offset int64) *Copy {
	c := &Copy{}
	if offset > 0 {
		c.Data, c.Position = true, newest.Position{Term: newest.Term{Count: 2}, ReplID: "history", Offset: offset, Written: offset}
	}
	runID := s.Node + "-second"
	*s = Server{Node: s.Node, Addr: s.Addr, AskedAt: g.now, RunID: runID, Fsyncs: true,
		Note: Note{RunID: runID, Record: g.consul.Record, Suspects: true, Local: Local{Copy: c}}}
	return c
}

func noRecord() Record { return Record{GroupID: "group", Generation: 1} }

func (g *group) facts(self *Server) Facts {
	f := Facts{Now: g.now, LostAfter: lostAfter, Self: *self, Local: self.Note.Local, Stored: self.Note.Record, Consul: g.consul,
		BusyFor: g.busyFor, Stalled: g.stalled, Maintenance: g.maintenance}
	for _, s := range g.servers {
		if s != self {
			f.Peers = append(f.Peers, *s)
		}
	}
	return f
}

func (g *group) state(s *Server) *State {
	if g.states[s.Node] == nil {
		g.states[s.Node] = &State{}
	}
	return g.states[s.Node]
}

// next returns the step of a server's agent, after it has published its note.
func (g *group) next(self *Server) Step {
	step := g.state(self).Next(g.facts(self))
	for range 3 {
		if step.Do == Publish {
			self.Note = step.Note
			step = g.state(self).Next(g.facts(self))
		}
	}
	return step
}

// expect checks the next step. After a colon, want has a part of the reason why writes wait.
func (g *group) expect(self *Server, want string) {
	g.t.Helper()
	step := g.next(self)
	action, reason, waits := strings.Cut(want, ": ")
	if describe(step) != action || waits != (step.Waiting != "") || !strings.Contains(step.Waiting, reason) {
		g.t.Errorf("%s: got %q, want %q", self.Node, describe(step)+": "+step.Waiting, want)
	}
}

func describe(step Step) string {
	r := step.Record
	record := fmt.Sprintf("%d in term %d of %s with %s", r.Version, r.Term, r.Master, strings.Join(r.Members(), " "))
	if step.Do == Wait && step.Leads {
		return "lead"
	}
	return map[Action]string{Wait: "wait", Fetch: "fetch", Propose: "propose " + record, Store: "store " + record,
		Follow: strings.TrimSpace("follow " + step.Master.Host), Promote: "promote", Publish: "publish"}[step.Do]
}

// scenarios runs each story on a serving group of its own.
func scenarios(t *testing.T, size int, stories map[string]func(g *group)) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) { story(serving(t, size)) })
	}
}
