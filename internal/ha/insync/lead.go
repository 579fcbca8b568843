package insync

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// attachTime is how long a running member may take to attach to a new master, or to show its AOF after another's full
// sync, before it is removed.
const attachTime = 250 * time.Millisecond

// LeaveTimeout is how long a planned stop waits for its server to be removed from the barrier.
const LeaveTimeout = 3 * time.Second

// nextBarrier returns the barrier for the server's note.
func (s *State) nextBarrier(f Facts) *Barrier {
	// Replies are confirmed in a term only once a majority has stored it, and so has left the previous master.
	startsTerm := f.Self.Master && f.holdsTerm(f.Self) && f.Stored.Version == f.Stored.Term && f.applies(f.Stored)
	switch {
	case f.Self.LinkUp:
		return nil
	case f.leads(f.Self):
		return s.updateBarrier(f, *f.Self.Note.Barrier)
	case startsTerm:
		return s.updateBarrier(f, Barrier{Term: f.Stored.Term})
	}
	return f.Self.Note.Barrier
}

// updateBarrier keeps the barrier a superset of the in-sync set. A replica enters it before it enters the record, and
// leaves it only once a new version of the record applies, which also defeats a delayed request to add that replica.
func (s *State) updateBarrier(f Facts, b Barrier) *Barrier {
	r, nodes := f.Stored, slices.Collect(maps.Keys(b.Replicas))
	if b.Version != r.Version && f.applies(r) {
		b.Version, nodes = r.Version, slices.DeleteFunc(r.Members(), func(n string) bool { return n == f.Self.Node })
	}
	for _, peer := range f.Peers {
		if b.Version == r.Version && s.mayJoin(f, peer) {
			nodes = append(nodes, peer.Node)
		}
	}
	b.Replicas = map[string]fleet.Addr{}
	verified, fsyncs := true, f.Self.Fsyncs && !f.Local.Skipped
	for _, node := range nodes {
		peer := f.server(node)
		b.Replicas[node] = peer.Addr
		verified = verified && s.progress.verified(f, peer)
		fsyncs = fsyncs && (peer.RunID == "" || peer.Fsyncs && !peer.Note.Skipped)
	}
	if !fsyncs {
		b.ReplID = "" // suspends the barrier, because an acknowledgement no longer means that a write is on disk
	} else if verified {
		b.ReplID, b.FullSyncs = f.Self.ReplID, f.Self.FullSyncs
	}
	return &b
}

// mayJoin reports whether clients can wait for a replica without a noticeable delay. Without Consul it could not be
// removed again.
func (s *State) mayJoin(f Facts, peer Server) bool {
	p := &s.progress
	needed := !peer.Note.Leaving || f.Now.Sub(p.confirmingAt) > f.LostAfter
	slow := slices.Contains(s.leftOut(f), peer.Node)
	return needed && !slow && !f.Consul.Failing && !f.lost(peer) && peer.Note.Record.Related(f.Stored) &&
		p.verified(f, peer) && p.acknowledges(f, peer) && peer.Offset >= p.previousOffset
}

// lead decides whether the master changes the in-sync set.
func (s *State) lead(f Facts) Step {
	r, b, missing := f.Stored, f.Self.Note.Barrier, s.progress.missing(f)
	step := Step{Leads: f.applies(r), Slow: s.leftOut(f)}
	set, joining := s.healthySet(f, slices.Concat(missing, step.Slow))
	// Versions take effect one at a time: the last one must apply, and the barrier must have been made from it.
	settled := step.Leads && b.Version == r.Version
	// The set is always a majority. A smaller one could not confirm, and would leave fewer servers that may take over.
	isMajority := len(set) >= f.majority()
	// The barrier needs the set without the master, plus the joining replicas. Only a new version drops any other.
	barrierHasExtra := len(b.Replicas) != len(set)-1+joining
	outdated := !maps.Equal(set, r.Set) || barrierHasExtra
	attaching := f.Now.Sub(s.progress.changedAt) < attachTime && slices.ContainsFunc(missing, func(node string) bool {
		peer := f.server(node)
		return f.intact(peer) && !f.lost(peer) && !peer.Syncing
	})
	if outdated && settled && isMajority && !attaching {
		step.Do, step.Record = Propose, r
		step.Record.Version, step.Record.Set = r.Version+1, set
	}
	lacking := "there is no acknowledgement from " + strings.Join(missing, " and ")
	switch {
	case !f.Self.Fsyncs:
		step.Waiting = "the master does not sync each write to its AOF; apply the spec again"
	case f.Local.Skipped:
		step.Waiting = "the master's data directory does not have its writes; see redfleet verify"
	case len(missing) > 0 && !isMajority:
		step.Waiting = fmt.Sprintf("%s, and %d servers must have each write; bring a replica back, or wait for its sync", lacking, f.majority())
	case len(missing) > 0 && f.Consul.Failing:
		step.Waiting = lacking + ", and the in-sync set cannot change because " + noConsul
	case len(missing) > 0:
		step.Waiting = lacking + ", and a majority of the agents must run to change the in-sync set"
	}
	return step
}

// healthySet returns the in-sync set that the group should have, and the number of replicas that are catching up to join it.
func (s *State) healthySet(f Facts, without []string) (set map[string]string, joining int) {
	set = map[string]string{f.Self.Node: f.Self.RunID}
	for node := range f.Self.Note.Barrier.Replicas {
		switch peer := f.server(node); {
		case slices.Contains(without, node):
			continue
		case s.progress.caughtUp(f, peer):
			set[node] = peer.RunID
		case f.Stored.has(node):
			set[node] = f.Stored.Set[node]
		default:
			joining++
		}
	}
	for _, peer := range f.Peers {
		if peer.Note.Leaving && len(set) > f.majority() {
			delete(set, peer.Node)
		}
	}
	return set, joining
}
