package history

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// validProxied extends sound with writers through the proxies on n1 and n2, which block from 10 s
// to 12 s.
func validProxied() *History {
	h := validHistory()
	g := &Group{Writers: []Writer{{Name: "n1"}, {Name: "n2", Wait: 2}}}
	for _, w := range g.Writers {
		for i := range 250 {
			write := Write{Writer: w.Name, Seq: i, Node: w.Name, Start: time.Duration(i) * 100 * ms, Waited: w.Wait}
			if write.End = write.Start + ms; i >= 100 {
				write.End += 2 * time.Second
			}
			if i > 100 {
				write.Start += 2 * time.Second
			}
			g.Writes = append(g.Writes, write)
		}
		g.Kept = append(g.Kept, validKept(*g, "n2", w, 25*time.Second))
	}
	h.Groups[0].Proxied, h.Faults[0].Claims[0].Unnoticed = g, true
	return h
}

// TestProxied checks that each planted proxy violation, and nothing else, is reported.
func TestProxied(t *testing.T) {
	if got, want := Check(*validProxied()).Total.Proxied, (Proxied{Acknowledged: 500, Longest: 2001 * ms}); got != want {
		t.Errorf("counted %+v, want %+v", got, want)
	}
	isolate := func(f *Fault, most time.Duration) {
		f.Isolated, f.Healing, f.Healed, f.Claims[0].Fenced = "n1", 12050*ms, 13*time.Second, most
	}
	for name, c := range map[string]struct {
		plant   func(g *Group, f *Fault)
		message string
	}{
		"nothing":                   {func(*Group, *Fault) {}, ""},
		"a write is there twice":    {func(g *Group, _ *Fault) { g.Kept[0].Twice = []int{7} }, "1 write through a proxy was duplicated"},
		"a write is lost":           {func(g *Group, _ *Fault) { g.Kept[0].Spans[0][0] = 1 }, "1 write through a proxy was lost"},
		"one is lost that may be":   {func(g *Group, f *Fault) { g.Kept[0].Spans[0][0], f.Claims[0].Lost = 1, Unclaimed }, ""},
		"one that was waited for":   {func(g *Group, f *Fault) { g.Kept[1].Spans[0][0], f.Claims[0].Lost = 1, Unclaimed }, "confirmed by every replica"},
		"an error":                  {func(g *Group, _ *Fault) { g.Writes[100].Class = InDoubt }, "1 write through a proxy failed"},
		"an error before any fault": {func(g *Group, _ *Fault) { g.Writes[3].Class = Broken }, "before the first fault"},
		"an error that may be":      {func(g *Group, f *Fault) { g.Writes[100].Class, f.Claims[0].Unnoticed = InDoubt, false }, ""},
		"its proxy was taken":       {func(g *Group, f *Fault) { g.Writes[100].Class, f.Takes = Broken, []string{"n1"} }, ""},
		"another proxy was taken":   {func(g *Group, f *Fault) { g.Writes[100].Class, f.Takes = Broken, []string{"n2"} }, "failed"},
		"not sent, and there":       {func(g *Group, f *Fault) { g.Writes[100].Class, f.Claims[0].Unnoticed = Unsent, false }, "reported as not sent"},
		"cut off, and continues":    {func(_ *Group, f *Fault) { isolate(f, 1500*ms) }, "for 2001 ms (limit 1500 ms)"},
		"cut off, and ends in time": {func(_ *Group, f *Fault) { isolate(f, 2001*ms) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := validProxied()
			c.plant(h.Groups[0].Proxied, &h.Faults[0])
			got := Check(*h).Violations
			if len(got) != min(1, len(c.message)) || slices.ContainsFunc(got, func(v string) bool { return !strings.Contains(v, c.message) }) {
				t.Errorf("got %q, want %q", got, c.message)
			}
		})
	}
}
