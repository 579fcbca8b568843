package replay

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const byAnn = "redfleet failover, by Ann"

// request records Ann's request to move the master away from n1.
func (h history) request(ms int) {
	h.add(fleet.PlannedFailover(at(ms), "Ann", "redfleet failover", "main", "n1"))
}

// switchOver records a request and its promotion of n2. Without a replication ID, it does so as version 0.4.0.
func (h history) switchOver(ms int, replID string) {
	h.request(ms)
	if replID != "" {
		h.mark(ms, "n1", fleet.TraceEvent{Word: fleet.MarkPlanned, Of: "n1", To: "n2", Text: byAnn, ReplID: replID})
	}
	h.mark(ms+10, "n1", fleet.TraceEvent{Word: fleet.MarkHeld, Of: "n1", To: "n2", For: fleet.Duration(300 * time.Millisecond), ReplID: replID})
}

func promotion(ms int, m fleet.Move, why string) fleet.Event {
	e := m.Event("main", why)
	e.At = at(ms)
	return e
}

func TestAttribution(t *testing.T) {
	const down = "it was down"
	toN2 := func(replID string) fleet.Move { return fleet.Move{From: "n1", To: "n2", ReplID: replID} }
	toN1 := fleet.Move{From: "n2", To: "n1"}
	for name, c := range map[string]struct {
		record func(history)
		want   []string
	}{
		"a failure repeats the move": {func(h history) {
			h.switchOver(0, "a")
			h.add(promotion(500, toN2("a"), byAnn))
			h.add(promotion(2500, toN2("b"), down)) // the move back was not recorded
		}, []string{byAnn, down}},
		"the outcome arrives after the agent's event": {func(h history) {
			h.add(promotion(-20000, toN2("a"), "cause unconfirmed")) // by a slow clock
			h.switchOver(0, "a")
		}, []string{byAnn}},
		"the agent's event follows the coordinator's": {func(h history) {
			h.switchOver(0, "a")
			h.add(promotion(400, toN2(""), "no cause"))
			h.add(promotion(500, toN2("b"), down))
		}, []string{down}},
		"a cluster fails over by itself": {func(h history) {
			h.mark(0, "", fleet.TraceEvent{Word: fleet.MarkPlanned, Of: "n1", To: "n2", Shard: 1, For: fleet.Duration(time.Second), Text: byAnn, ReplID: "a"})
			h.add(promotion(500, fleet.Move{From: "n1", To: "n2", Shard: 1, ReplID: "a"}, down))
			h.add(promotion(900, fleet.Move{From: "n1", To: "n2", Shard: 1, ReplID: "b"}, down))
		}, []string{byAnn, down}},
		"an older coordinator": {func(h history) {
			h.switchOver(0, "")
			h.add(promotion(500, toN2("a"), "cause unconfirmed"))
			h.add(promotion(9000, toN1, down))
			h.add(promotion(18000, toN2("c"), down))
		}, []string{byAnn, down, down}},
		"an older agent": {func(h history) {
			h.switchOver(0, "a")
			h.add(promotion(500, toN2(""), byAnn))
			h.add(promotion(9000, toN1, down))
			h.add(promotion(18000, toN2(""), byAnn))
		}, []string{byAnn, down, disproved}},
		"an old record without its trace": {func(h history) {
			h.request(0)
			h.add(promotion(500, toN2(""), byAnn))
		}, []string{byAnn}},
		"an old record of a failure after a request": {func(h history) {
			h.request(0)
			h.mark(6000, "n3", fleet.TraceEvent{Word: "+odown", Of: "n1"})
			h.add(promotion(7000, toN2(""), byAnn))
		}, []string{disproved}},
	} {
		h := history{}
		c.record(h)
		var got []string
		for i, f := range List(h) {
			r := h.replay(i)
			got = append(got, f.Why)
			if shown := slices.Contains(r.Lanes, LaneOperator); r.Summary[0].Text != f.Why || shown != (f.Why == byAnn) {
				t.Errorf("%s: the replay of %q has %v and the lanes %v", name, f.Why, r.Summary, r.Lanes)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestCause(t *testing.T) {
	for name, c := range map[string]struct {
		record  func(history)
		command string
		pending bool
	}{
		"no request":           {func(history) {}, "", false},
		"its own switchover":   {func(h history) { h.switchOver(-500, "a") }, byAnn, false},
		"another switchover":   {func(h history) { h.switchOver(-500, "b") }, "", false},
		"an open request":      {func(h history) { h.switchOver(-9000, "b"); h.request(-500) }, "", true},
		"one by a fast clock":  {func(h history) { h.request(5000) }, "", true},
		"one that has expired": {func(h history) { h.request(-61000) }, "", false},
		"an abandoned one": {func(h history) {
			h.request(-500)
			h.mark(-400, "n1", fleet.TraceEvent{Word: fleet.MarkAbandoned, Of: "n1"})
		}, "", false},
	} {
		h := history{}
		c.record(h)
		if command, pending := Cause(h, promotion(0, fleet.Move{From: "n1", To: "n2", ReplID: "a"}, "")); command != c.command || pending != c.pending {
			t.Errorf("%s: %q, pending %t", name, command, pending)
		}
	}
}
