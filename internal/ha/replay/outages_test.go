package replay

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func (h history) stage(ms int, stage fleet.OutageStage, why string) {
	h.add(fleet.Event{At: at(ms), Group: "main", Code: fleet.CodeGroupHealth, Outage: stage, Why: why})
}

func (h history) offline(ms int, node string, stage fleet.OutageStage) {
	h.add(fleet.Event{At: at(ms), Group: "main", Node: node, Code: fleet.CodeNodeOffline, Outage: stage})
}

// crash records that the server on n1 exits at ms, and that n2 replaces it within a second.
func (h history) crash(ms int) {
	h.mark(ms-400, "n1", fleet.TraceEvent{Word: fleet.MarkLastSeen, Of: "n1"})
	h.mark(ms, "n1", fleet.TraceEvent{Word: fleet.MarkEnded, Of: "n1", Text: "signal: killed"})
	h.mark(ms+600, "n2", fleet.TraceEvent{Word: fleet.MarkPromoted, Of: "n2"})
	h.mark(ms+600, "n2", fleet.TraceEvent{Word: fleet.MarkServes, Of: "n2"})
	h.move(ms+610, "n1", "n2")
}

func (h history) outages() (lines []string) {
	for _, o := range Outages("main", h) {
		parts := []string{fmt.Sprintf("%s at %d", o.State, o.Began.Sub(at(0)).Milliseconds()), o.Cause}
		add := func(has bool, part string) {
			if has {
				parts = append(parts, part)
			}
		}
		add(o.Lasted() != "", o.Lasted())
		add(o.Ongoing, "ongoing")
		add(!o.Healthy.IsZero(), fmt.Sprint("healthy at ", o.Healthy.Sub(at(0)).Milliseconds()))
		add(o.Failover != "", "replay of "+h[o.Failover].What)
		add(len(o.Discarded) > 0, fmt.Sprint(o.Discarded))
		lines = append(lines, strings.Join(parts, "; "))
	}
	return lines
}

func TestOutages(t *testing.T) {
	const (
		down, degraded, refusing, over = fleet.OutageDown, fleet.OutageDegraded, fleet.OutageRefusing, fleet.OutageOver
		replayed                       = "; replay of master is n2, was n1"
	)
	for name, c := range map[string]struct {
		record func(history)
		want   []string
	}{
		"no coordinator": {func(h history) { h.lose(0, "n1", "n2", 1) }, []string{
			"down at 0; the master on n1 stopped responding; 5.20 s to 6.50 s" + replayed}},
		"a lost master": {func(h history) {
			h.lose(0, "n1", "n2", 1)
			h.stage(1000, degraded, "no connection")
			h.offline(3000, "n1", "")
			h.stage(3000, down, "no master")
			h.stage(6600, degraded, "n1 is missing")
		}, []string{"down at 0; node n1 went offline; 5.20 s to 6.50 s; ongoing" + replayed}},
		"a leader that is lost in the middle": {func(h history) {
			h.lose(0, "n1", "n2", 1)
			h.stage(3000, down, "no master")
			h.stage(40000, over, "")
		}, []string{"down at 0; the master on n1 stopped responding; 5.20 s to 6.50 s; healthy at 40000" + replayed}},
		"a switchover back": {func(h history) {
			h.lose(0, "n1", "n2", 1)
			h.stage(900, degraded, "n1 is missing")
			h.mark(30000, "n2", fleet.TraceEvent{Word: fleet.MarkHeld, Of: "n2", To: "n1", For: fleet.Duration(time.Second)})
			h.move(30500, "n2", "n1")
			h.stage(31000, over, "")
		}, []string{"down at 0; the master on n1 stopped responding; 5.20 s to 6.50 s; healthy at 31000" + replayed}},
		"a replica's node, and then the master": {func(h history) {
			h.offline(0, "n3", degraded)
			h.crash(12000)
			h.stage(12050, down, "no master")
			h.stage(12700, refusing, "NOREPLICAS")
			h.stage(13000, degraded, "n3 is missing")
			h.stage(60000, over, "")
		}, []string{"degraded at 0; node n3 went offline; healthy at 60000",
			"down at 11600; the server on n1 exited (signal: killed); at most 1.00 s" + replayed}},
		"the master, and then a replica's node": {func(h history) {
			h.crash(0)
			h.stage(50, degraded, "n1 is missing")
			h.offline(5000, "n3", degraded)
		}, []string{"down at -400; the server on n1 exited (signal: killed); at most 1.00 s; ongoing" + replayed,
			"degraded at 5000; node n3 went offline; ongoing"}},
		"a fault soon after a recovery": {func(h history) {
			h.crash(0)
			h.stage(50, degraded, "n1 is missing")
			h.stage(3000, over, "")
			h.stage(6000, degraded, "a sentinel is down")
		}, []string{"down at -400; the server on n1 exited (signal: killed); at most 1.00 s; healthy at 3000" + replayed,
			"degraded at 6000; a sentinel is down; ongoing"}},
		"a master that is not replaced": {func(h history) {
			h.mark(0, "n2", fleet.TraceEvent{Word: fleet.MarkLastAnswer, Of: "n1"})
			h.mark(5900, "n2", fleet.TraceEvent{Word: "+sdown", Of: "n1", Role: "master"})
			h.stage(6000, down, "no master")
		}, []string{"down at 0; the master on n1 stopped responding; ongoing"}},
		"a master that restarts": {func(h history) {
			h.mark(0, "n1", fleet.TraceEvent{Word: fleet.MarkLastSeen, Of: "n1"})
			h.mark(500, "n1", fleet.TraceEvent{Word: fleet.MarkEnded, Of: "n1"})
			h.stage(600, down, "no master")
			h.mark(2000, "n1", fleet.TraceEvent{Word: fleet.MarkServes, Of: "n1"})
			h.stage(4000, over, "")
		}, []string{"down at 0; the server on n1 exited; at most 2.00 s; healthy at 4000"}},
		"pruned marks": {func(h history) {
			h.stage(0, down, "no master")
			h.move(5000, "n1", "n2")
			h.stage(5100, over, "")
		}, []string{"down at 0; no master; about 5.10 s; healthy at 5100" + replayed}},
		"a manual failover": {func(h history) { h.move(0, "n1", "n2") }, nil},
		"a synchronous group": {func(h history) {
			h.mark(0, "n2", fleet.TraceEvent{Word: fleet.MarkLastStream, Of: "n1", To: "n2"})
			h.mark(2500, "n2", fleet.TraceEvent{Word: fleet.MarkPromoted, Of: "n2", Count: 1, Text: string(fleet.Synchronous)})
			h.mark(2600, "n2", fleet.TraceEvent{Word: fleet.MarkServes, Of: "n2"})
			h.move(2510, "n1", "n2")
		}, []string{"down at 0; the master on n1 stopped responding; at most 2.60 s" + replayed}},
		"full memory": {func(h history) {
			h.add(fleet.Event{At: at(0), Code: fleet.CodeWritesRefused})
			h.stage(200, refusing, "OOM")
			h.add(fleet.Event{At: at(30000), Code: fleet.CodeWritesAccepted})
			h.stage(35200, over, "")
		}, []string{"refusing at 0; OOM; 28.80 s to 32.40 s; healthy at 35200"}},
		"a refusal that no agent dates": {func(h history) {
			h.add(fleet.Event{At: at(-50000), Code: fleet.CodeWritesRefused})
			h.add(fleet.Event{At: at(-49000), Code: fleet.CodeWritesAccepted})
			h.stage(0, refusing, "maxclients")
			h.stage(9000, over, "")
		}, []string{"refusing at 0; maxclients; about 9.00 s; healthy at 9000"}},
		"writes that an agent of 0.6.0 discarded": {func(h history) {
			h.lose(0, "n1", "n2", 1)
			h.add(fleet.Event{At: at(3600e3), Node: "n1", What: "a sync discarded about 900 bytes of writes that redis-main-6379 on n1 had",
				Why: "to load them into a new group, run on this node: redfleet restore"})
		}, []string{"down at 0; the master on n1 stopped responding; 5.20 s to 6.50 s" + replayed + "; [{n1 900 redfleet restore}]"}},
	} {
		h := history{}
		c.record(h)
		if diff := cmp.Diff(c.want, h.outages()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestDiscardedWritesFindTheirFailover has an old master that returns only after a further failover.
func TestDiscardedWritesFindTheirFailover(t *testing.T) {
	h := history{}
	h.lose(0, "n1", "n2", 1)
	h[List(h)[0].Event].Move.ReplID = "a"
	h.lose(100000, "n2", "n3", 2)
	h.mark(200000, "n1", fleet.TraceEvent{Word: fleet.MarkDiscarded, Of: "n1", Count: 900, ReplID: "a", Text: "redfleet restore"})
	first, second := h.replay(0), h.replay(1)
	if text := first.reports(); !strings.Contains(text, "{lost about 900 bytes") || !strings.Contains(text, "run on n1: redfleet restore}") ||
		strings.Contains(text, "Whether writes were lost") || first.Clients.Lost.Bytes != 900 {
		t.Errorf("the first failover: %s", text)
	}
	if text := fmt.Sprint(second.Summary, second.Steps); strings.Contains(text, "900 bytes") {
		t.Errorf("the second failover: %s", text)
	}
}

func TestExplainALateOutcome(t *testing.T) {
	e := fleet.Move{From: "n1:6379", To: "n2:6379", Shard: 1, ReplID: "a"}.Event("main", "Redis Cluster promoted a replica")
	h := history{"crash": e}
	Explain(h)
	if h["crash"].Why != e.Why {
		t.Errorf("without a switchover: %+v", h["crash"])
	}
	h.mark(0, "", fleet.TraceEvent{Word: fleet.MarkPlanned, Of: "n1:6379", Shard: 1, ReplID: "a", Text: "drain of n1, by Ann"})
	Explain(h)
	if got := h["crash"]; got.Why != "drain of n1, by Ann" || got.Severity != fleet.SeverityInfo {
		t.Errorf("with a switchover: %+v", got)
	}
}

func TestOfflineSince(t *testing.T) {
	h := history{}
	check := func(evidence string, want int) {
		t.Helper()
		if got := OfflineSince(h, "n1", at(0), time.Time{}); !got.Equal(at(want)) {
			t.Errorf("with %s: %s, want %s", evidence, got, at(want))
		}
	}
	h.offline(-60000, "n1", "")
	h.offline(3600e3, "n1", "")
	h.offline(1000, "n2", "")
	check("events of other times and nodes", 0)
	h.offline(70000, "n1", "")
	check("a late event", 70000)
	h.mark(50000, "n2", fleet.TraceEvent{Word: fleet.MarkSuspected, Of: "n1:6379"})
	check("a mark", 50000)
	h.mark(51000, "n2", fleet.TraceEvent{Word: "+sdown", Of: "n1", For: fleet.Duration(5 * time.Second)})
	check("a sentinel's down_after", 46000)
}
