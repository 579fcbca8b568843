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
	// Discarded lists the servers that had writes which the new master lacks. It is known once they have synced.
	Discarded []Discarded `json:"discarded,omitempty"`
}

// Discarded is the writes that a server lost when it synced from the new master.
type Discarded struct {
	Node string `json:"node"`
	// Bytes is their approximate size. Restore is the command, to run on that node, that loads the server's old files into
	// a new group. It is omitted if no files were kept.
	Bytes   int64  `json:"bytes"`
	Restore string `json:"restore,omitempty"`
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

func (t *timeline) clients() Clients {
	c := Clients{Gap: t.gap(), Lost: t.lost(), Proxies: []Proxy{}, Discarded: t.discarded()}
	if held := cmp.Or(t.held.For, t.planned.For).Std().Milliseconds(); held > 0 {
		c.HeldMS = &held
	}
	for _, m := range t.waited() {
		c.Proxies = append(c.Proxies, Proxy{Name: m.Of, Waited: m.Count, LongestMS: m.For.Std().Milliseconds(), Errors: m.Errors})
	}
	return c
}

// waited returns each proxy's first report.
func (t *timeline) waited() (out marks) {
	for _, m := range t.marks.since(t.moved.Add(-late)).until(t.moved.Add(aftermath)) {
		if m.Word == fleet.MarkWaited && len(out.of(m.Of, m.Word)) == 0 {
			out = append(out, m)
		}
	}
	return out
}

// serves returns when the new master was first known to accept writes.
func (t *timeline) serves() time.Time {
	seen := t.marks.since(t.moved).of(t.To, fleet.MarkServes).first()
	if !seen.known() || t.promoted.Count > 0 || !seen.At.Equal(t.promoted.At) {
		return seen.At
	}
	// It needs no replicas, so it has accepted writes since its promotion.
	if end := t.held.At.Add(t.held.For.Std()); t.held.known() && end.Before(t.moved) {
		return end
	}
	return t.moved
}

func (t *timeline) gap() *Gap {
	from, gone, until := cmp.Or(t.held, t.sign), cmp.Or(t.held, t.gone), t.serves()
	if !from.known() || until.Before(from.At) {
		return nil
	}
	g := &Gap{From: from.At, Until: until, MostMS: until.Sub(from.At).Milliseconds()}
	ordered := t.sent
	if t.Shard > 0 { // the last poll that still found a replica
		ordered = t.marks.of(t.From, fleet.MarkAsked, fleet.MarkSuspected, fleet.MarkFailed).where(func(m mark) bool { return m.To == t.To && m.At.Before(t.moved) }).last()
	}
	if ordered.known() {
		g.LeastMS = min(max(0, ordered.At.Sub(gone.At).Milliseconds()), g.MostMS)
	}
	return g
}

// lastOffset returns the old master's last observed offset before it lost the role.
func (t *timeline) lastOffset() mark {
	until := t.marks.of(t.From, fleet.MarkDemoted, fleet.MarkEnded).first()
	return cmp.Or(t.marks.until(cmp.Or(until.At, t.moved.Add(early))).of(t.From, fleet.MarkLastSeen, fleet.MarkEnding).last(), t.seen)
}

// caused reports whether the failover caused the discarded writes in m. The replication ID identifies it even after further
// failovers. Without that, they must be from the old master's first return.
func (t *timeline) caused(m mark) bool {
	if m.ReplID != "" && m.ReplID == t.ReplID {
		return true
	}
	return m.Of == t.From && slices.Contains(t.marks.until(orNever(t.returned().At).Add(aftermath)), m)
}

func (t *timeline) discarded() (out []Discarded) {
	for _, m := range t.later.where(func(m mark) bool { return m.Word == fleet.MarkDiscarded && t.caused(m) }) {
		out = append(out, Discarded{Node: m.lane, Bytes: int64(m.Count), Restore: m.Text})
	}
	return out
}

func (t *timeline) lost() *Lost {
	if all := t.discarded(); len(all) > 0 { // a replica's are among those of its master
		return &Lost{Bytes: slices.MaxFunc(all, func(a, b Discarded) int { return cmp.Compare(a.Bytes, b.Bytes) }).Bytes}
	}
	if t.held.known() && t.held.Text == "" { // a switchover waits until all replicas have caught up
		return &Lost{Exact: true}
	}
	last := t.lastOffset()
	if !last.known() || t.promoted.Offset == 0 {
		return nil
	}
	return &Lost{Bytes: max(0, last.Offset-t.promoted.Offset), Exact: last.Word == fleet.MarkEnding && last.Offset <= t.promoted.Offset}
}

func ms(n int64) string { return formatDuration(time.Duration(n) * time.Millisecond) }

func (t *timeline) summary(r Replay) []Fact {
	facts := []Fact{}
	add := func(about, format string, args ...any) {
		facts = append(facts, Fact{about, fmt.Sprintf(format, args...)})
	}
	if t.asked.known() && (r.Decided == nil || r.Decided.Asked) { // the new master's agent may have learned the cause too late
		add("why", "the server on %s had exited or was stopping, and its agent requested a failover", r.From)
	} else {
		add("why", "%s", r.Why)
	}
	switch d := r.Decided; {
	case d != nil && d.Asked:
		add("decided", "the sentinel on %s in epoch %d, on request and without a vote", d.Sentinel, d.Epoch)
	case d != nil:
		add("decided", "the sentinel on %s in epoch %d, with votes from %s", d.Sentinel, d.Epoch, strings.Join(d.Votes, ", "))
	case t.asked.known() && r.Shard > 0:
		add("decided", "the cluster in epoch %d, after the agent on %s asked %s to take over", t.promoted.Epoch, t.asked.lane, t.asked.To)
	case t.promoted.Epoch > 0:
		add("decided", "the cluster in epoch %d", t.promoted.Epoch)
	}
	c := r.Clients
	switch g := c.Gap; {
	case g != nil && g.LeastMS > 0:
		add("writes", "unavailable for %s to %s", ms(g.LeastMS), ms(g.MostMS))
	case g != nil:
		add("writes", "unavailable for at most %s", ms(g.MostMS))
	}
	if t.held.known() {
		add("held", "writes to %s were paused for %s", r.From, formatDuration(t.held.For.Std()))
	} else if c.HeldMS != nil {
		add("held", "writes to %s were paused for at most %s", r.From, ms(*c.HeldMS))
	}
	if last := t.lastOffset(); t.held.Text != "" {
		add("warning", "%s", t.held.Text)
	} else if !t.held.known() && !t.planned.known() && last.Word == fleet.MarkLastSeen && last.At.After(t.moved) {
		add("warning", "%s was still a master %s after the promotion; writes that it accepted in that time are lost", r.From, formatDuration(last.At.Sub(t.moved)))
	}
	switch l := c.Lost; {
	case l == nil, len(c.Discarded) > 0:
	case l.Exact:
		add("lost", "nothing: %s has every write that %s acknowledged", r.To, r.From)
	case l.Bytes > 0:
		add("lost", "at least %d bytes of the replication stream of %s, which contains both writes and internal messages", l.Bytes, r.From)
	default:
		add("lost", "nothing that %s had when its agent last checked", r.From)
	}
	for _, d := range c.Discarded {
		add("lost", "about %d bytes of writes that %s had, which its sync from the new master discarded", d.Bytes, d.Node)
		if d.Restore != "" {
			add(AboutRestore, "to load them into a new group, run on %s: %s", d.Node, d.Restore)
		}
	}
	for _, m := range t.waited() {
		add("proxy", "%s: %s", m.Of, DescribeImpact(m.TraceEvent))
	}
	return facts
}

func (t *timeline) unknown(r Replay) (out []string) {
	add := func(lacks bool, format string, args ...any) {
		if lacks {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	c, old := r.Clients, cmp.Or(r.From, "the old master")
	add(len(t.marks) == 0, "No node's trace of this failover is in the event history: it is too old, or the agents run an older version.")
	add(r.Decided == nil && r.Shard == 0 && !t.synchronous(), "Which sentinel decided: its agent has not reported it.")
	add(r.Shard > 0, "Which masters voted: a cluster does not report votes.")
	add(c.Gap == nil && c.HeldMS == nil && t.gone.known(), "How long writes were unavailable: the start or end of the outage was not observed.")
	add(c.Gap == nil && c.HeldMS == nil && !t.gone.known(), "Whether there was a time without a master: no node saw %s fail.", old)
	add(c.Lost == nil, "Whether writes were lost: the replication offset of at least one of the two servers was not observed.")
	add(c.Lost != nil && !c.Lost.Exact && len(c.Discarded) == 0,
		"Which writes %s accepted after its agent last checked, and whether they reached %s.", old, r.To)
	add(len(c.Proxies) == 0, "The impact on clients: no proxy has reported it. Clients also need time to find the new master.")
	add(!t.returned().known(), "Whether %s is back: it was not seen replicating from %s.", old, r.To)
	add(slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Word == fleet.MarkDropped }), "Some trace events: a node had too many to report.")
	return append(out, "The clock skew between nodes: each timestamp comes from the node that observed the event.")
}
