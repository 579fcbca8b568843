package replay

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func at(ms int) time.Time {
	return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Add(time.Duration(ms) * time.Millisecond)
}

type history map[string]fleet.Event

func (h history) add(e fleet.Event) { h[fmt.Sprintf("%04d", len(h))] = e }

func (h history) mark(ms int, node string, event fleet.TraceEvent) {
	event.At = at(ms)
	e := EventOf("main", node, []fleet.TraceEvent{event})
	e.Node = node
	h.add(e)
}

func (h history) move(ms int, from, to string) {
	e := fleet.Move{From: from, To: to}.Event("main", "it was down")
	e.At = at(ms)
	h.add(e)
}

// lose records the loss of a master at ms and a failover led by sentinel n3.
func (h history) lose(ms int, from, to string, epoch uint64) {
	h.mark(ms, "n3", fleet.TraceEvent{Word: fleet.MarkLastAnswer, Of: from})
	h.mark(ms+900, "n3", fleet.TraceEvent{Word: fleet.MarkUnanswered, Of: from})
	for _, word := range []string{"+sdown", "+odown", "+try-failover"} {
		h.mark(ms+5900, "n3", fleet.TraceEvent{Word: word, Of: from, Role: "master", Epoch: epoch})
	}
	h.mark(ms+5910, "n3", fleet.TraceEvent{Word: "+vote-for-leader", Of: "n3", Epoch: epoch})
	h.mark(ms+5920, to, fleet.TraceEvent{Word: "+vote-for-leader", Of: "n3", Epoch: epoch})
	h.mark(ms+6000, "n3", fleet.TraceEvent{Word: "+elected-leader", Of: from, Epoch: epoch})
	h.mark(ms+6100, "n3", fleet.TraceEvent{Word: "+failover-state-wait-promotion", Of: to})
	h.mark(ms+6500, to, fleet.TraceEvent{Word: fleet.MarkPromoted, Of: to, Offset: 1000})
	h.mark(ms+6500, to, fleet.TraceEvent{Word: fleet.MarkServes, Of: to})
	h.move(ms+6510, from, to)
}

func (h history) replay(i int) Replay { return Build("shop", "main", h, List(h)[i], at(1e9)) }

func (r Replay) reports() string { return fmt.Sprint(r.Summary, r.Unknown) }

// TestEachFailoverHasItsOwnMarks includes a false alarm and duplicate events.
func TestEachFailoverHasItsOwnMarks(t *testing.T) {
	h := history{}
	h.mark(-50000, "n2", fleet.TraceEvent{Word: "+sdown", Of: "n1"})
	h.mark(-49000, "n2", fleet.TraceEvent{Word: "-sdown", Of: "n1"})
	h.lose(0, "n1", "n2", 1)
	h.mark(9000, "n1", fleet.TraceEvent{Word: fleet.MarkFollows, Of: "n1", To: "n2"})
	h.lose(10000, "n2", "n1", 2)
	h.lose(20000, "n1", "n2", 3)
	for _, e := range maps.Clone(h) {
		h.add(e)
	}
	if all := List(h); len(all) != 3 {
		t.Fatalf("%+v", all)
	}
	for i, steps := range []int{11, 10, 10} {
		r := h.replay(i)
		d, g := r.Decided, r.Clients.Gap
		if !r.Began.Equal(at(i*10000)) || len(r.Steps) != steps || d.Epoch != uint64(i+1) || d.Asked || !slices.Equal(d.Votes, []string{r.To, "n3"}) || g.LeastMS != 5200 || g.MostMS != 6500 {
			t.Errorf("failover %d: %+v, %+v, %d steps: %+v", i, d, g, len(r.Steps), r.Steps)
		}
		if back := !strings.Contains(r.reports(), "is back"); back != (i == 0) {
			t.Errorf("failover %d: %s", i, r.reports())
		}
	}
}

func TestWhatIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		more func(history)
		want string
	}{
		"nothing of a lost node's offset": {func(history) {}, "Whether writes were lost"},
		"a master that was cut off": {func(h history) {
			h.mark(9500, "n1", fleet.TraceEvent{Word: fleet.MarkLastSeen, Of: "n1", Offset: 1700})
		},
			"3.00 s after the promotion; writes that it accepted in that time are lost} {lost at least 700 bytes"},
		"a poll before the exit is incomplete": {func(h history) { h.mark(-300, "n1", fleet.TraceEvent{Word: fleet.MarkLastSeen, Of: "n1", Offset: 900}) },
			"Which writes n1 accepted after its agent last checked"},
		"a master that was shut down": {func(h history) { h.mark(100, "n1", fleet.TraceEvent{Word: fleet.MarkEnding, Of: "n1", Offset: 1000}) }, "nothing: n2 has every write"},
		"a hold that lapsed": {func(h history) {
			h.mark(5800, "n1", fleet.TraceEvent{Word: fleet.MarkHeld, Of: "n1", To: "n2", For: fleet.Duration(time.Second), Text: "it ran out"})
		}, "{warning it ran out}] [Whether writes were lost"},
		"a proxy": {func(h history) {
			h.mark(6600, "", fleet.TraceEvent{Word: fleet.MarkWaited, Of: "app1", Count: 12, Errors: 1, For: fleet.Duration(5 * time.Second)})
		}, "app1: 12 commands waited up to 5.00 s; 1 error"},
		"a plan that came to nothing": {func(h history) { h.add(fleet.PlannedFailover(at(-9000), "Ann", "redfleet failover", "main", "n1")) }, "{why it was down}"},
		"a return after an hour":      {func(h history) { h.mark(3600e3, "n1", fleet.TraceEvent{Word: fleet.MarkFollows, Of: "n1", To: "n2"}) }, "new master. The clock skew"},
	} {
		h := history{}
		h.lose(0, "n1", "n2", 1)
		c.more(h)
		if got := h.replay(0).reports(); !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q in %s", name, c.want, got)
		}
	}
}

// TestAMasterThatNeedsAReplica checks that promotion alone does not end the write gap.
func TestAMasterThatNeedsAReplica(t *testing.T) {
	h := history{}
	h.mark(0, "n1", fleet.TraceEvent{Word: fleet.MarkLastSeen, Of: "n1"})
	h.mark(400, "n1", fleet.TraceEvent{Word: fleet.MarkEnded, Of: "n1"})
	h.mark(600, "n3", fleet.TraceEvent{Word: "+promoted-slave", Of: "n2"})
	h.mark(1500, "n2", fleet.TraceEvent{Word: fleet.MarkPromoted, Of: "n2", Count: 1})
	h.mark(1500, "n2", fleet.TraceEvent{Word: fleet.MarkServes, Of: "n2"})
	h.move(1500, "n1", "n2")
	if g := h.replay(0).Clients.Gap; g == nil || g.MostMS != 1500 || g.LeastMS != 0 {
		t.Errorf("%+v", g)
	}
}

// TestNothingIsInvented checks that an older version's event yields no details that it lacks.
func TestNothingIsInvented(t *testing.T) {
	h := history{}
	h.add(fleet.Event{At: at(0), Group: "main", What: "master is n2, was n1"})
	h.add(fleet.Event{At: at(1), Group: "main", What: "master is n2 was n1, they say"})
	r := h.replay(0)
	if c := r.Clients; len(List(h)) != 1 || r.From != "n1" || r.To != "n2" || r.Decided != nil || c.Gap != nil || c.Lost != nil || !strings.Contains(r.reports(), "older version") {
		t.Errorf("%+v", r)
	}
}

// TestTextStaysText checks that the SVG escapes names, whichever mark is missing.
func TestTextStaysText(t *testing.T) {
	const nasty = "<script>&\"'\x00\x1b\xff\uffff]]>"
	whole := history{}
	whole.lose(0, "n1"+nasty, "n2", 1)
	whole.mark(6200, nasty, fleet.TraceEvent{Word: nasty, Of: nasty})
	for lacks := range whole {
		h := maps.Clone(whole)
		if h[lacks].Move == nil {
			delete(h, lacks)
		}
		var b bytes.Buffer
		errtest.Must(t, SVG(&b, Build(nasty, "main", h, List(h)[0], at(0)), time.UTC))
		var text string
		for d := xml.NewDecoder(&b); ; {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			if e, ok := token.(xml.StartElement); ok && !slices.Contains([]string{"svg", "title", "style", "g", "rect", "circle", "text"}, e.Name.Local) {
				t.Fatalf("it has the element %s", e.Name.Local)
			} else if c, ok := token.(xml.CharData); ok {
				text += string(c)
			}
		}
		if !strings.Contains(text, "<script>&") {
			t.Errorf("the name is not there: %s", text)
		}
	}
}

// TestSynchronousFailover includes an election among the passive sentinels, and an old master that keeps running.
func TestSynchronousFailover(t *testing.T) {
	h := history{}
	h.lose(0, "n1", "n2", 1)
	h.mark(6501, "n2", fleet.TraceEvent{Word: fleet.MarkPromoted, Of: "n2", Offset: 1000, Text: string(fleet.Synchronous)})
	h.mark(8000, "n1", fleet.TraceEvent{Word: fleet.MarkLastSeen, Of: "n1", Offset: 1200})
	h.mark(8100, "n1", fleet.TraceEvent{Word: fleet.MarkDemoted, Of: "n1"})
	r := h.replay(0)
	text := r.reports() + fmt.Sprint(r.Steps)
	for part, want := range map[string]bool{
		"decided the agents": true, "direct clients, at least 200 bytes": true, "direct clients, n1 was still": true, "without a master": true,
		"Which sentinel": false, "promotes": false, "votes": false,
	} {
		if strings.Contains(text, part) != want {
			t.Errorf("contains %q: want %t in %s", part, want, text)
		}
	}
}
