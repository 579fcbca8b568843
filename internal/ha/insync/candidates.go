package insync

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// candidates returns the voters that may take over, best first.
func (f Facts) candidates(voters []Server) []Server {
	if f.Forced && f.Self.Note.LastResort {
		return f.rank(voters, nil)
	}
	return f.rank(voters, f.outdated(voters))
}

// rank returns the candidates other than the outdated ones, which still count as witnesses.
func (f Facts) rank(voters, outdated []Server) []Server {
	isCurrent := func(s Server) bool { return !includes(outdated, s.Node) }
	able := where(voters, func(s Server) bool { return f.Stored.has(s.Node) && s.durable() && !s.Ending && !f.leads(s) })
	copies := where(voters, func(s Server) bool { return f.Stored.has(s.Node) && s.Note.Copy != nil })
	allPresent := len(copies) >= cmp.Or(len(f.Stored.Set), len(f.servers()))

	candidates := where(able, func(s Server) bool {
		justPromoted := s.Master && f.holdsTerm(s)
		return f.intact(s) || justPromoted || isCurrent(s) && hasWitness(s, copies)
	})
	if len(candidates) == 0 && allPresent && !f.onlyOthersHaveData(voters) { // waiting would reveal nothing more
		candidates = where(able, func(s Server) bool { return likelyNewest(s, where(copies, isCurrent)) })
	}
	slices.SortFunc(candidates, f.compareCandidates(slices.Clone(candidates)))
	return candidates
}

// onlyOthersHaveData reports whether every member has lost its files, while a server outside the set has kept its own.
func (f Facts) onlyOthersHaveData(voters []Server) bool {
	notBlank := where(voters, func(s Server) bool { return s.Note.Copy == nil || !s.Note.Copy.blank() })
	return len(notBlank) > 0 && !slices.ContainsFunc(notBlank, func(s Server) bool { return f.Stored.has(s.Node) })
}

func (c *Copy) blank() bool { return !c.Known() && !c.Data }

// hasWitness reports whether a restarted member is known to have every confirmed write. Its disk could be empty or rolled
// back, so it needs a second member that has left the old master and has no later position: at most one of the two disks is
// faulty. A stale position cannot show that, and a copy without any history has no witness (promise data-wins).
func hasWitness(s Server, copies []Server) bool {
	isWitness := func(other Server) bool { return other.Node != s.Node && !other.Note.Copy.Stale }
	own := s.Note.Copy
	return own != nil && !own.blank() && noneLater(s, copies) && slices.ContainsFunc(copies, isWitness)
}

// noneLater reports whether no copy has a later position than that of s.
func noneLater(s Server, copies []Server) bool {
	var c newest.Case
	for _, other := range copies {
		c.Answers = append(c.Answers, newest.Answer{Node: other.Node, Position: other.Note.Copy.Position, Data: other.Note.Copy.Data})
	}
	return c.Decide(s.Node).Outcome == newest.Leads
}

// likelyNewest chooses among copies that their positions cannot order. Any intact disk will do, and one that was rolled back
// is either known to its agent or was last written earlier than the others.
func likelyNewest(s Server, copies []Server) bool {
	contenders := where(copies, func(s Server) bool { return s.Note.Copy.Stale || noneLater(s, copies) })
	isBetter := func(other Server) bool {
		a, b := other.Note.Copy, s.Note.Copy
		return cmp.Or(trueFirst(!a.Forgot, !b.Forgot), cmp.Compare(b.At, a.At)) < 0
	}
	return includes(contenders, s.Node) && !slices.ContainsFunc(contenders, isBetter)
}

// compareCandidates returns a function that puts the best of the candidates first. The others can attach to the one with the
// highest offset without a full sync, but cannot follow a newer engine for long.
func (f Facts) compareCandidates(candidates []Server) func(a, b Server) int {
	priority := func(s Server) int {
		if s.Priority == 0 || s.Note.Leaving {
			return math.MaxInt
		}
		return s.Priority
	}
	// All agents must agree on the order, and those of 0.6.0 rank by neither engine nor target if a note has no engine.
	comparable := !slices.ContainsFunc(candidates, func(s Server) bool { return s.Note.Engine == Engine{} })
	switchover := f.inSwitchover()
	// A switchover lets the replicas catch up first, so their offsets differ only by the age of their replies.
	isTarget := func(s Server) bool { return comparable && switchover && priority(s) == fleet.PreferredPriority }
	return func(a, b Server) int {
		olderEngine := 0
		if comparable && !switchover {
			olderEngine = slices.Compare(a.Note.Engine[:], b.Note.Engine[:])
		}
		return cmp.Or(
			trueFirst(a.Master, b.Master), // it has just been promoted
			trueFirst(f.intact(a), f.intact(b)),
			trueFirst(!wasMaster(a), !wasMaster(b)),
			trueFirst(isTarget(a), isTarget(b)),
			olderEngine,
			cmp.Compare(b.Offset, a.Offset),
			cmp.Compare(priority(a), priority(b)),
			trueFirst(f.holdsTerm(a), f.holdsTerm(b)),
			cmp.Compare(a.Node, b.Node))
	}
}

func wasMaster(s Server) bool { return s.Note.Barrier != nil }

// inSwitchover reports whether a master has stepped down. It need not be a candidate, since it may not have stored its
// successor's term yet.
func (f Facts) inSwitchover() bool {
	return slices.ContainsFunc(f.servers(), func(s Server) bool { return wasMaster(s) && !s.Master })
}

func trueFirst(a, b bool) int {
	rank := map[bool]int{true: 0, false: 1}
	return rank[a] - rank[b]
}

func (f Facts) whyNoCandidate(voters []Server) string {
	if best, found := f.lastResort(voters); found {
		return f.whyOutdated(voters, best)
	}
	absent := slices.DeleteFunc(f.Stored.Members(), func(node string) bool { return includes(voters, node) })
	if len(absent) == 0 && f.onlyOthersHaveData(voters) {
		return "every member of the in-sync set has lost its data; mount their volumes, or lower the durability level " +
			"to continue from an older copy, which loses an unknown number of confirmed writes"
	}
	if len(absent) == 0 {
		return "the members of the in-sync set are still loading their data or writing their AOF"
	}
	return fmt.Sprintf("no running server is known to have every confirmed write; start %s, with an empty disk if necessary, "+
		"which loses any writes that only it has",
		strings.Join(absent, " or "))
}
