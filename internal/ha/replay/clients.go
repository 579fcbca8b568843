package replay

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Clients is a failover's client impact. Unmeasured values are nil.
type Clients struct {
	// Gap is the time without a writable master.
	Gap *Gap `json:"gap"`
	// HeldMS is how long a switchover paused writes.
	HeldMS  *int64  `json:"held_ms"`
	Lost    *Lost   `json:"lost"`
	Proxies []Proxy `json:"proxies"`
}

// Gap is a write outage. Its ends are found by polling, so it has an upper and a lower bound.
type Gap struct {
	// From is the old master's last sign of life or the start of the pause. Until is when the new
	// master was seen accepting writes.
	From   time.Time `json:"from"`
	Until  time.Time `json:"until"`
	MostMS int64     `json:"most_ms"`
	// LeastMS is the lower bound, from the first sign of failure to the promotion command, or 0 if either was missed.
	// MostMS is the upper bound.
	LeastMS int64 `json:"least_ms"`
}

// Lost is the amount of replication stream that the new master lacks. It is a lower bound unless
// Exact is set.
type Lost struct {
	// Bytes is a lower bound unless Exact is true.
	Bytes int64 `json:"bytes"`
	Exact bool  `json:"exact"`
}

// Proxy is the impact on one proxy's clients.
type Proxy struct {
	Name string `json:"name"`
	// Waited counts the commands that waited in the proxy. LongestMS is the longest wait.
	Waited    int   `json:"waited"`
	LongestMS int64 `json:"longest_ms"`
	Errors    int   `json:"errors"`
}

func (s *scene) clients() Clients {
	c := Clients{Gap: s.gap(), Lost: s.lost(), Proxies: []Proxy{}}
	if held := cmp.Or(s.held.For, s.planned.For).Std().Milliseconds(); held > 0 {
		c.HeldMS = &held
	}
	for _, m := range s.waited() {
		c.Proxies = append(c.Proxies, Proxy{Name: m.Of, Waited: m.Count, LongestMS: m.For.Std().Milliseconds(), Errors: m.Errors})
	}
	return c
}

// waited returns each proxy's first report.
func (s *scene) waited() (out marks) {
	for _, m := range s.marks.since(s.moved.Add(-late)).until(s.moved.Add(aftermath)) {
		if m.Word == fleet.MarkWaited && len(out.of(m.Of, m.Word)) == 0 {
			out = append(out, m)
		}
	}
	return out
}

// serves returns when the new master was first known to accept writes.
func (s *scene) serves() time.Time {
	seen := s.marks.since(s.moved).of(s.To, fleet.MarkServes).first()
	if !seen.known() || s.promoted.Count > 0 || !seen.At.Equal(s.promoted.At) {
		return seen.At
	}
	// It needs no replicas, so it has accepted writes since its promotion.
	if end := s.held.At.Add(s.held.For.Std()); s.held.known() && end.Before(s.moved) {
		return end
	}
	return s.moved
}

func (s *scene) gap() *Gap {
	from, gone, until := cmp.Or(s.held, s.sign), cmp.Or(s.held, s.gone), s.serves()
	if !from.known() || until.Before(from.At) {
		return nil
	}
	g := &Gap{From: from.At, Until: until, MostMS: until.Sub(from.At).Milliseconds()}
	ordered := s.sent
	if s.Shard > 0 { // the last poll that still found a replica
		ordered = s.marks.of(s.From, fleet.MarkAsked, fleet.MarkSuspected, fleet.MarkFailed).where(func(m mark) bool { return m.To == s.To && m.At.Before(s.moved) }).last()
	}
	if ordered.known() {
		g.LeastMS = min(max(0, ordered.At.Sub(gone.At).Milliseconds()), g.MostMS)
	}
	return g
}

// lastOffset returns the old master's last observed offset before it lost the role.
func (s *scene) lastOffset() mark {
	until := s.marks.of(s.From, fleet.MarkDemoted, fleet.MarkEnded).first()
	return cmp.Or(s.marks.until(cmp.Or(until.At, s.moved.Add(early))).of(s.From, fleet.MarkLastSeen, fleet.MarkEnding).last(), s.seen)
}

func (s *scene) lost() *Lost {
	if s.held.known() && s.held.Text == "" { // a switchover waits until all replicas have caught up
		return &Lost{Exact: true}
	}
	last := s.lastOffset()
	if !last.known() || s.promoted.Offset == 0 {
		return nil
	}
	return &Lost{Bytes: max(0, last.Offset-s.promoted.Offset), Exact: last.Word == fleet.MarkEnding && last.Offset <= s.promoted.Offset}
}

func ms(n int64) string { return formatDuration(time.Duration(n) * time.Millisecond) }

func (s *scene) summary(r Replay) []Fact {
	facts := []Fact{}
	add := func(about, format string, args ...any) {
		facts = append(facts, Fact{about, fmt.Sprintf(format, args...)})
	}
	if s.asked.known() && (r.Decided == nil || r.Decided.Asked) { // the new master's agent may have learned the cause too late
		add("why", "the server on %s had exited or was stopping, and its agent requested a failover", r.From)
	} else {
		add("why", "%s", cmp.Or(s.planned.Text, r.Why))
	}
	switch d := r.Decided; {
	case d != nil && d.Asked:
		add("decided", "the sentinel on %s in epoch %d, on request and without a vote", d.Sentinel, d.Epoch)
	case d != nil:
		add("decided", "the sentinel on %s in epoch %d, with votes from %s", d.Sentinel, d.Epoch, strings.Join(d.Votes, ", "))
	case s.asked.known() && r.Shard > 0:
		add("decided", "the cluster in epoch %d, after the agent on %s asked %s to take over", s.promoted.Epoch, s.asked.lane, s.asked.To)
	case s.promoted.Epoch > 0:
		add("decided", "the cluster in epoch %d", s.promoted.Epoch)
	}
	c := r.Clients
	switch g := c.Gap; {
	case g != nil && g.LeastMS > 0:
		add("writes", "unavailable for %s to %s", ms(g.LeastMS), ms(g.MostMS))
	case g != nil:
		add("writes", "unavailable for at most %s", ms(g.MostMS))
	}
	if s.held.known() {
		add("held", "writes to %s were paused for %s", r.From, formatDuration(s.held.For.Std()))
	} else if c.HeldMS != nil {
		add("held", "writes to %s were paused for at most %s", r.From, ms(*c.HeldMS))
	}
	if last := s.lastOffset(); s.held.Text != "" {
		add("warning", "%s", s.held.Text)
	} else if !s.held.known() && !s.planned.known() && last.Word == fleet.MarkLastSeen && last.At.After(s.moved) {
		add("warning", "%s was still a master %s after the promotion; writes that it accepted in that time are lost", r.From, formatDuration(last.At.Sub(s.moved)))
	}
	switch l := c.Lost; {
	case l == nil:
	case l.Exact:
		add("lost", "nothing: %s has every write that %s acknowledged", r.To, r.From)
	case l.Bytes > 0:
		add("lost", "at least %d bytes of the replication stream of %s, which contains both writes and internal messages", l.Bytes, r.From)
	default:
		add("lost", "nothing that %s had when its agent last checked", r.From)
	}
	for _, m := range s.waited() {
		add("proxy", "%s: %s", m.Of, DescribeImpact(m.TraceEvent))
	}
	return facts
}

func (s *scene) unknown(r Replay) (out []string) {
	add := func(lacks bool, format string, args ...any) {
		if lacks {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	c, old := r.Clients, cmp.Or(r.From, "the old master")
	add(len(s.marks) == 0, "No node's trace of this failover is in the event history: it is too old, or the agents run an older version.")
	add(r.Decided == nil && r.Shard == 0, "Which sentinel decided: its agent has not reported it.")
	add(r.Shard > 0, "Which masters voted: a cluster does not report votes.")
	add(c.Gap == nil && c.HeldMS == nil && s.gone.known(), "How long writes were unavailable: the start or end of the outage was not observed.")
	add(c.Gap == nil && c.HeldMS == nil && !s.gone.known(), "Whether there was a time without a master: no node saw %s fail.", old)
	add(c.Lost == nil, "Whether writes were lost: the replication offset of at least one of the two servers was not observed.")
	add(c.Lost != nil && !c.Lost.Exact, "Which writes %s accepted after its agent last checked, and whether they reached %s.", old, r.To)
	add(len(c.Proxies) == 0, "The impact on clients: no proxy has reported it. Clients also need time to find the new master.")
	add(!s.returned().known(), "Whether %s is back: it was not seen replicating from %s.", old, r.To)
	add(slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Word == fleet.MarkDropped }), "Some trace events: a node had too many to report.")
	return append(out, "The clock skew between nodes: each timestamp comes from the node that observed the event.")
}
