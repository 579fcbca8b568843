package insync

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// stalledAfter, times Facts.LostAfter, is how long a responding master may fail to confirm before healthy replicas suspect it.
// Its agent is then down, or cut off from Consul.
const stalledAfter = 4

// targetGrace is how much longer the other candidates wait for the target of a switchover, whose node may be busy.
const targetGrace = 4 * time.Second

// election records since when a majority has suspected the master of a version.
type election struct {
	version uint64
	since   time.Time
}

// suspects reports whether the agent votes to replace the master. Safety does not depend on the votes. They keep a replica
// that has lost only its own link from replacing a working master.
func (s *State) suspects(f Facts) bool {
	master := f.server(f.Stored.Master)
	switch {
	case f.Stored.Version == 0:
		return !slices.ContainsFunc(f.servers(), func(s Server) bool { return !f.lost(s) && (s.Master || s.RunID == "") })
	case f.lost(master):
		return !s.busy.spares(f)
	case master.RunID == "", f.leads(f.Self):
		return false
	}
	resigns := !f.leads(master) || master.Ending || master.Note.Leaving && !f.Local.Leaving
	// A master that only lacks its note has not resigned: its agent may be the first to see a lower durability level.
	lacksNote := master.Master && f.holdsTerm(master) && master.Note.RunID == ""
	// A replica blames the master for unconfirmed writes only if it is not the cause itself.
	stalled := f.Self.LinkUp && f.Self.durable() && f.Now.Sub(s.progress.confirmingAt) > stalledAfter*f.LostAfter
	return resigns && !lacksNote || stalled
}

// elect decides whether a server that does not lead takes a new term, or is promoted in the term that it has taken.
// Candidates take turns, in case the agent of a better one cannot act.
func (s *State) elect(f Facts) Step {
	voters := f.storing(f.Stored)
	votes := len(where(voters, func(s Server) bool { return s.Note.Suspects }))
	if votes < f.majority() || s.election.version != f.Stored.Version || s.election.since.IsZero() {
		s.election = election{f.Stored.Version, f.Now}
	}
	followsAnother := func(s Server) bool { return s.Follows != fleet.Addr{} && s.Follows != f.Self.Addr }
	switch {
	case s.busy.spares(f):
		return Step{Waiting: fmt.Sprintf("the master on %s is busy, for example with a slow command or a fork, "+
			"and is replaced if that lasts %s", f.Stored.Master, s.busy.limit(f))}
	case f.leads(f.Self), f.Stored.Version > 0 && !f.Self.Note.Suspects:
		return Step{}
	case len(voters) < f.majority():
		return Step{Waiting: f.whyNoMajority(voters)}
	case f.Self.Master && f.Self.durable() && !slices.ContainsFunc(voters, followsAnother):
		return f.takeTerm() // the level has just been turned on, or the master's note was deleted
	case votes < f.majority():
		return Step{}
	}
	candidates := f.candidates(voters)
	if holder := f.server(f.Stored.Master); f.isTakingOver(holder) {
		candidates = append([]Server{holder}, where(candidates, func(s Server) bool { return s.Node != holder.Node })...)
	}
	turn := slices.IndexFunc(candidates, func(s Server) bool { return s.Node == f.Self.Node })
	switch {
	case len(candidates) == 0:
		return Step{Waiting: f.whyNoCandidate(voters)}
	case turn < 0 || f.Now.Sub(s.election.since) < f.startOfTurn(turn, candidates[0]):
		return Step{Waiting: "the server on " + candidates[0].Node + " is about to take over"}
	case f.holdsTerm(f.Self):
		return Step{Do: Promote}
	}
	return f.takeTerm()
}

// isTakingOver reports whether a peer holds the term, and is known to be further with it than its last reply shows. That reply
// cannot be ranked, so the peer keeps the first turn. Otherwise it could be replaced just after its promotion.
func (f Facts) isTakingOver(peer Server) bool {
	if peer.Node == f.Self.Node || f.lost(peer) || !f.holdsTerm(peer) {
		return false
	}
	// Other agents can read a term from Consul before the reply to its proposal arrives.
	awaitsConsul := peer.Note.Record.Related(f.Stored) && peer.Note.Record.Version < f.Stored.Term
	// A replica attaches only to a server that leads.
	hasReplica := slices.ContainsFunc(f.storing(f.Stored), func(s Server) bool { return s.LinkUp && s.Follows == peer.Addr })
	return awaitsConsul || hasReplica && !peer.Master && !wasMaster(peer)
}

// startOfTurn returns how long a candidate leaves the election to those before it. A master reports no priority.
func (f Facts) startOfTurn(turn int, first Server) time.Duration {
	start := time.Duration(turn) * f.LostAfter
	if turn > 0 && f.inSwitchover() && (first.Priority == fleet.PreferredPriority || first.Master) {
		start += targetGrace
	}
	return start
}

func (f Facts) whyNoMajority(voters []Server) string {
	absent := where(f.Peers, func(s Server) bool { return f.lost(s) || s.Note.RunID == "" })
	return fmt.Sprintf("a new master needs %d running servers with their agents and the record of the in-sync set, and %s reaches %d; start %s",
		f.majority(), f.Self.Node, len(voters), cmp.Or(joinNodes(absent, " or "), "any agent that is down"))
}

// takeTerm proposes the server as master. The set stays the same, so that a server that is then not promoted excludes nobody.
func (f Facts) takeTerm() Step {
	r := f.Stored
	if r.Version == 0 { // nothing has been confirmed yet
		r.Set = map[string]string{}
		for _, s := range f.servers() {
			r.Set[s.Node] = ""
		}
	}
	r.Version++
	r.Term, r.Master, r.MasterRunID = r.Version, f.Self.Node, f.Self.RunID
	step := Step{Do: Propose, Record: r}
	if f.Consul.Failing {
		step.Waiting = "the server on " + f.Self.Node + " cannot take over because " + noConsul
	}
	return step
}
