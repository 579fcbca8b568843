package evidence

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

const (
	// IsolatedAfter is how long a master may acknowledge writes without a confirmation.
	IsolatedAfter = 2 * time.Second
	// confirmInterval is the interval of queries at rest, and during a long isolation.
	confirmInterval = 500 * time.Millisecond
	// confirmRetry is their interval while a confirmation is overdue, for at most quickRounds rounds.
	confirmRetry = 250 * time.Millisecond
	quickRounds  = 60
	// minRounds is how many rounds in a row must begin without a confirmation before a pause. An agent that had no CPU
	// for a while therefore queries the group for a second first.
	minRounds = 5
	// settleTime is how long after a pause the reply of any voter can restore it.
	settleTime = time.Second
)

// Electorate lists the members on other nodes that can confirm a master.
type Electorate struct {
	// Voters could elect a successor. They are sentinels or, in a synchronous group, replicas. If Needed of them confirm
	// the master, the others are too few.
	Voters []fleet.Member
	Needed int
	// Replicas confirm the master of a Sentinel group if all of them follow it, because none has then been promoted.
	Replicas []fleet.Member
}

// ElectorateOf returns the electorate of the master with goal g. It returns false if that master never pauses: nothing
// can replace it, its group is a cache, or the spec says so.
func ElectorateOf(g *fleet.InstanceGoal, owner roles.Owner) (e Electorate, ok bool) {
	node := fleet.NodeAt(g.Servers, g.Addr)
	if node == "" || g.Monitor == nil || g.Seed != nil || g.Assigned != fleet.Running ||
		g.Monitor.OnIsolation == fleet.OnIsolationContinue || isCache(g.Config) {
		return e, false
	}
	elsewhere := func(members []fleet.Member) []fleet.Member {
		return slices.DeleteFunc(slices.Clone(members), func(m fleet.Member) bool { return m.Node == node })
	}
	switch owner {
	case roles.Sentinel:
		e.Voters, e.Replicas = elsewhere(g.Voters()), elsewhere(g.Servers)
		e.Needed = len(e.Voters) - max(fleet.Majority(len(g.Voters())), g.Monitor.Quorum) + 1
	case roles.InSyncSet:
		e.Voters = elsewhere(g.Servers)
		e.Needed = len(e.Voters) - fleet.Majority(len(g.Servers)) + 1
	}
	return e, e.Needed > 0 && len(g.Servers) > 1
}

// isCache reports whether a group evicts keys, or stores none on disk.
func isCache(config fleet.Directives) bool {
	policy := config.Value("maxmemory-policy")
	return policy != "" && !strings.EqualFold(policy, "noeviction") || !config.Persistent() && !config.Saves()
}

// Members returns the voters and then the replicas. Isolation identifies a member by its index in this list.
func (e Electorate) Members() []fleet.Member { return slices.Concat(e.Voters, e.Replicas) }

// Answer is a member's view of the master.
type Answer int

// The answers.
const (
	// Denies means that the member knows another master, or none.
	Denies Answer = iota
	// Confirms means that it names or follows this master.
	Confirms
	// Wavers means that a sentinel names this master, but has begun a failover. That starts no pause, but prolongs one.
	Wavers
)

// Isolation decides when a master is cut off from its group, and must pause writes (docs/internals/failover.md,
// "A cut-off master").
type Isolation struct {
	electorate Electorate
	replies    []reply
	// armed is unset until the voters of a provisional electorate have confirmed the master.
	armed bool
	// graceUntil gives a new master the time to be confirmed.
	graceUntil time.Time
	// lastRound is when the last queries were sent, and rounds counts the rounds since the last confirmation.
	lastRound time.Time
	rounds    int
	// isolatedAt is when Isolated last returned true.
	isolatedAt time.Time
}

// reply is a member's latest answer, to the query that was sent at sent.
type reply struct {
	sent   time.Time
	answer Answer
}

// NewIsolation returns the state of a master that counts as confirmed at confirmedAt, which may be zero. If provisional
// is set, the voters may not be running yet, so no pause occurs before they have confirmed the master once.
func NewIsolation(e Electorate, confirmedAt time.Time, provisional bool) *Isolation {
	return &Isolation{electorate: e, replies: make([]reply, len(e.Members())), armed: !provisional,
		graceUntil: confirmedAt.Add(IsolatedAfter)}
}

// Record records a member's answer to the query that was sent at sent.
func (s *Isolation) Record(member int, sent time.Time, answer Answer) {
	if sent.Before(s.replies[member].sent) {
		return
	}
	before := s.confirmedAt()
	s.replies[member] = reply{sent, answer}
	if s.confirmedAt().After(before) {
		s.rounds = 0
	}
	s.armed = s.armed || !s.oldest(s.bestVoters()).IsZero()
}

// confirmation returns when a member's confirmation was requested, or zero if its latest answer is none.
func (s *Isolation) confirmation(member int) time.Time {
	if r := s.replies[member]; r.answer != Denies {
		return r.sent
	}
	return time.Time{}
}

// oldest returns the oldest confirmation of some members, or zero if there are none.
func (s *Isolation) oldest(members []int) (at time.Time) {
	for n, member := range members {
		if confirmed := s.confirmation(member); n == 0 || confirmed.Before(at) {
			at = confirmed
		}
	}
	return at
}

func (s *Isolation) everyone() []int {
	members := make([]int, len(s.replies))
	for i := range members {
		members[i] = i
	}
	return members
}

// bestVoters returns as many voters as are needed, starting with the latest confirmation.
func (s *Isolation) bestVoters() []int {
	voters := s.everyone()[:len(s.electorate.Voters)]
	slices.SortStableFunc(voters, func(a, b int) int { return s.confirmation(b).Compare(s.confirmation(a)) })
	return voters[:s.electorate.Needed]
}

// confirmedAt returns when enough voters, or all replicas, last confirmed the master.
func (s *Isolation) confirmedAt() time.Time {
	byVoters, byReplicas := s.oldest(s.bestVoters()), s.oldest(s.everyone()[len(s.electorate.Voters):])
	if byReplicas.After(byVoters) {
		return byReplicas
	}
	return byVoters
}

// Confirmed reports whether the master has a current confirmation.
func (s *Isolation) Confirmed(now time.Time) bool { return now.Sub(s.confirmedAt()) < IsolatedAfter }

// Isolated advances the state to now, and reports whether writes must be paused.
func (s *Isolation) Isolated(now time.Time) bool {
	overdue := s.armed && !s.Confirmed(now) && !now.Before(s.graceUntil)
	isolated := overdue && s.rounds >= minRounds
	if s.settling(now) { // after a partition heals, the other side may still complete its failover
		wavers := func(r reply) bool { return r.answer == Wavers && now.Sub(r.sent) < IsolatedAfter }
		isolated = overdue || slices.ContainsFunc(s.replies, wavers)
	}
	if isolated {
		s.isolatedAt = now
	}
	return isolated
}

func (s *Isolation) settling(now time.Time) bool { return now.Sub(s.isolatedAt) < settleTime }

// Due returns the members to query now, and when to call Isolated and Due again. At rest these are only the voters
// that are needed.
func (s *Isolation) Due(now time.Time) (members []int, next time.Time) {
	if !now.Before(s.nextRound()) {
		if stalled := now.Sub(s.nextRound()) > confirmInterval; stalled { // the agent may have missed the answers
			s.rounds = 0
		}
		members = s.bestVoters()
		atRest := !s.lastRound.IsZero() && !s.oldest(members).Before(s.lastRound) && !s.settling(now)
		if !atRest {
			members = s.everyone()
		}
		s.lastRound = now
		s.rounds++
	}
	return members, s.nextRound()
}

func (s *Isolation) nextRound() time.Time {
	if s.confirmedAt().Before(s.lastRound) && s.rounds <= quickRounds {
		return s.lastRound.Add(confirmRetry)
	}
	return s.lastRound.Add(confirmInterval)
}
