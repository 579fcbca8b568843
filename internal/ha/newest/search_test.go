package newest_test

import (
	"encoding/json"
	"fmt"
	"hash/maphash"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/ha/newest"
)

// bug distorts the rule by changing its input.
type bug struct {
	atRest func(*newest.PositionRecord, *newest.Stopped)
	answer func(*newest.Answer)
	decide func(*newest.Case)
}

// The properties that the search checks.
const (
	losesDurable = "may lead without a durable write"
	passesOver   = "may lead although an answering copy has later writes"
	deadlock     = "all nodes run, but no copy may lead"
	cycle        = "is behind a copy that is behind it"
	silentLoss   = "would lose writes in a sync that reports no loss"
)

// distorted returns the answers with the planted bug, if any.
func (m *model) distorted(s *state) newest.Case {
	c := m.gather(s)
	for i := range c.Answers {
		if m.bug.answer != nil {
			m.bug.answer(&c.Answers[i])
		}
	}
	if m.bug.decide != nil {
		m.bug.decide(&c)
	}
	return c
}

// leaders returns the copies that may replace a missing master, or the property that this violates.
func (m *model) leaders(s *state) (leaders []int, violation string) {
	c := m.distorted(s)
	var exists writes
	behind := map[string]string{}
	for i := range m.servers {
		exists |= s.nodes[i].dir.synced & s.nodes[i].dir.sampled
	}
	for i := range m.servers {
		member := &s.nodes[i]
		if !member.answers() {
			continue
		}
		switch v := c.Decide(names[i]); {
		case v.Outcome == newest.Behind:
			behind[names[i]] = v.Node
		case v.Outcome != newest.Leads, member.eligible && !m.shard && !m.majorityRuns(s): // Sentinel needs its own majority
		case s.durable&exists&^member.holds() != 0:
			return nil, names[i] + " " + losesDurable
		case m.later(s, i) != 0:
			return nil, names[i] + " " + passesOver
		default:
			leaders = append(leaders, i)
		}
	}
	for _, node := range names {
		if behind[behind[node]] == node || behind[behind[behind[node]]] == node {
			return nil, node + " " + cycle
		}
	}
	if len(leaders) == 0 && len(c.Answers) == m.voters {
		return nil, deadlock
	}
	return leaders, ""
}

// later returns the last master's writes that copy i lacks and an answering copy has. It omits those that arrived after
// that copy's last sample, which an ordinary failover gives up.
func (m *model) later(s *state, i int) (w writes) {
	for k := range m.servers {
		if other := &s.nodes[k]; other.answers() {
			w |= other.holds() & other.dir.sampled
		}
	}
	return w & s.history &^ s.nodes[i].holds()
}

// checkDiscarded checks what each replica would report if it synced now.
func (m *model) checkDiscarded(s *state) (violation string) {
	for i := range m.servers {
		member, master := &s.nodes[i], s.master()
		// If a power loss has cut the last sample off, the size of the difference is only an estimate.
		if !s.blurred && member.answers() && member.dir.sampled&^member.holds() == 0 && member.dir.sampled&^master.data != 0 {
			if new(newest.PositionRecord).Discarded(m.answer(s, i).Position, master.dir.record.History) == (newest.Loss{}) {
				return names[i] + " " + silentLoss
			}
		}
	}
	return ""
}

// step is the last event of a sequence.
type step struct {
	before *step
	event  string
}

func (s *step) String() string {
	if s.before == nil {
		return s.event
	}
	return s.before.String() + "; " + s.event
}

// The openings after which a search begins.
const (
	settled      = "wait"
	staleReplica = "n2 loses power; write and fsync"
	failedOver   = "n1 loses power; n2 leads; write and fsync"
)

// play returns the state after a sequence of events.
func (m *model) play(sequence string) *state {
	s, events := m.image, append(m.events(), event{"n2 leads", func(s *state) bool { m.lead(s, 1); return m.tries(s, 1) }})
	for name := range strings.SplitSeq(sequence, "; ") {
		if !events[slices.IndexFunc(events, func(e event) bool { return e.name == name })].do(&s) {
			panic("impossible event: " + name)
		}
	}
	return &s
}

// search visits every state that the opening and at most depth more events lead to, and returns the first violation with its
// sequence. A change of master is not counted as an event.
func (m *model) search(opening string, depth int) (states int, violation string) {
	type path struct {
		state
		last *step
	}
	var next []path
	visited, events := map[uint64]struct{}{}, m.events()
	var visit func(s *state, before *step, event string, expand bool)
	visit = func(s *state, before *step, event string, expand bool) {
		hash := maphash.Comparable(m.seed, *s)
		if _, found := visited[hash]; found || violation != "" {
			return
		}
		visited[hash] = struct{}{}
		last, polled := &step{before, event}, *s
		if expand {
			next = append(next, path{*s, last})
		}
		m.sample(&polled)
		var leaders []int
		if s.master() != nil {
			violation = m.checkDiscarded(&polled)
		} else {
			leaders, violation = m.leaders(&polled)
		}
		if violation != "" {
			answers, _ := json.Marshal(m.gather(&polled).Answers) // cannot fail
			violation = fmt.Sprintf("%s, after: %s\n%s", violation, last, answers)
		}
		for _, i := range leaders {
			if led := polled; m.tries(&led, i) {
				m.lead(&led, i)
				visit(&led, last, names[i]+" leads", expand)
			}
		}
	}
	visit(m.play(opening), nil, opening, true)
	var s state
	for level := 1; level <= depth && violation == ""; level++ {
		frontier := next
		next = nil
		for _, from := range frontier {
			for _, e := range events {
				if s = from.state; e.do(&s) {
					visit(&s, from.last, e.name, level < depth)
				}
			}
		}
	}
	return len(visited), violation
}

// TestEveryShortSequenceKeepsTheNewestCopy searches one event deeper if REDFLEET_FULL is set.
func TestEveryShortSequenceKeepsTheNewestCopy(t *testing.T) {
	for name, l := range map[string]layout{
		"three servers":             {servers: 3, voters: 3},
		"two servers and a witness": {servers: 2, voters: 3},
		"shard of three":            {servers: 3, voters: 3, shard: true},
		"shard of two":              {servers: 2, voters: 2, shard: true},
	} {
		depth := 6 - l.servers
		if os.Getenv("REDFLEET_FULL") != "" {
			depth++
		}
		for _, l.aof = range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, AOF %t", name, l.aof), func(t *testing.T) {
				for _, opening := range []string{settled, staleReplica, failedOver} {
					states, violation := newModel(l, bug{}).search(opening, depth)
					t.Logf("%d states within %d events of: %s", states, depth, opening)
					if violation != "" {
						t.Error(violation)
					}
				}
			})
		}
	}
}

func TestSearchFindsPlantedBugs(t *testing.T) {
	three, witness := layout{servers: 3, voters: 3, aof: true}, layout{servers: 2, voters: 3, aof: true}
	answer := func(edit func(*newest.Answer)) bug { return bug{answer: edit} }
	for name, tc := range map[string]struct {
		layout
		opening, want string
		bug
	}{
		"memories are ignored":     {witness, staleReplica, losesDurable, answer(func(a *newest.Answer) { a.Remembers = nil })},
		"a wiped node counts":      {three, staleReplica, losesDurable, answer(func(a *newest.Answer) { a.Counts = true })},
		"offsets ignore terms":     {witness, settled, passesOver, answer(func(a *newest.Answer) { a.ReplID = "same" })},
		"replicas stay eligible":   {three, staleReplica, losesDurable, answer(func(a *newest.Answer) { a.Eligible = a.Running })},
		"any failover is ordinary": {witness, settled, passesOver, answer(func(a *newest.Answer) { a.Polled, a.Unlinked = 0, nil })},
		"a tie counts as behind":   {witness, settled, cycle, answer(func(a *newest.Answer) { a.Written = a.Offset + 1 })},
		"no majority is needed":    {three, staleReplica, losesDurable, bug{decide: func(c *newest.Case) { c.Voters = c.Voters[:1] }}},
		"a removed node is awaited": {witness, settled, deadlock, bug{decide: func(c *newest.Case) {
			c.Servers, c.Voters = []string{"n1", "n2", "absent"}, slices.Repeat(c.Voters, 2)
		}}},
		"a power loss takes nothing": {witness, settled, passesOver, bug{atRest: func(r *newest.PositionRecord, s *newest.Stopped) {
			if len(r.Samples) > 0 {
				s.Files.AOF = r.Samples[len(r.Samples)-1].AOF
			}
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			_, violation := newModel(tc.layout, tc.bug).search(tc.opening, 4)
			violation, _, _ = strings.Cut(violation, "\n")
			if t.Log(violation); !strings.Contains(violation, tc.want) {
				t.Errorf("want: %s", tc.want)
			}
		})
	}
}
