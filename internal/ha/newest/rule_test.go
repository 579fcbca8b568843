package newest

import "testing"

// trio is a group of three servers, whose answers a test edits. Each copy starts at offset 500 of one term.
type trio struct {
	Case
	t          *testing.T
	n1, n2, n3 *Answer
	// silent has the nodes that do not answer.
	silent map[*Answer]bool
}

func newTrio(t *testing.T) *trio {
	nodes := []string{"n1", "n2", "n3"}
	g := &trio{t: t, Case: Case{Voters: nodes, Servers: nodes}, silent: map[*Answer]bool{}}
	answer := func(node string) *Answer {
		return &Answer{Node: node, Position: at(2, "a", 500), Data: true, Counts: true}
	}
	g.n1, g.n2, g.n3 = answer("n1"), answer("n2"), answer("n3")
	return g
}

// expect checks the verdict for n2, and the node that it names.
func (g *trio) expect(outcome Outcome, node string) {
	g.t.Helper()
	g.Answers = nil
	for _, a := range []*Answer{g.n1, g.n2, g.n3} {
		if !g.silent[a] {
			g.Answers = append(g.Answers, *a)
		}
	}
	if got, want := g.Decide("n2"), (Verdict{outcome, node}); got != want {
		g.t.Errorf("got %v, want %v", got, want)
	}
}

func TestDecide(t *testing.T) {
	later := at(2, "a", 600)
	for name, story := range map[string]func(g *trio){
		"an eligible replica replaces a running master only if it was still linked": func(g *trio) {
			g.n1.Position, g.n1.Polled, g.n1.Master, g.n1.Running = later, 600, true, true
			g.expect(Behind, "n1")
			g.n2.Eligible = true
			g.expect(Leads, "")
			g.n1.Running, g.n1.Unavailable = false, true // it hangs
			g.expect(Leads, "")
			g.n1.Unlinked = []string{"n2"}
			g.expect(Behind, "n1")
		},
		"it replaces a stopped master only if it has the writes of the last poll": func(g *trio) {
			g.n2.Eligible = true
			g.n1.Position, g.n1.Polled, g.n1.Master = later, 501, true
			g.expect(Behind, "n1")
			g.n1.Polled = 500
			g.expect(Leads, "")
			g.n1.Position = at(3, "b", 600)
			g.expect(Behind, "n1")
			g.n1.Position = at(3, "b", Unbounded) // that poll is not known
			g.expect(Leads, "")
		},
		"it passes a later replica only if that cannot lead": func(g *trio) {
			g.n2.Eligible = true
			g.n3.Position, g.n3.Running = later, true
			g.expect(Behind, "n3")
			g.n3.Unavailable = true
			g.expect(Leads, "")
		},
		"a memory of an absent master bars an eligible replica only if it was unlinked": func(g *trio) {
			g.silent[g.n1], g.n3.Remembers = true, []Sighting{{Node: "n1", Position: later}}
			g.expect(Awaits, "n1")
			g.n2.Eligible = true
			g.expect(Leads, "")
			g.n3.Remembers[0].Unlinked = []string{"n2"}
			g.expect(Awaits, "n1")
		},
		"a replica waits for the master that outlived it, then for a majority, then for the last master": func(g *trio) {
			g.silent[g.n1], g.n2.Outlived, g.n3.Counts, g.n3.Master = true, "n1", false, true
			g.n2.Eligible = true
			g.expect(Leads, "")
			g.n2.Eligible = false
			g.expect(Awaits, "n1")
			g.n2.Outlived = ""
			g.expect(Unconfirmed, "n1")
			g.n3.Counts = true
			g.expect(Yields, "n3")
		},
		"an operator can continue without copies that are absent or unavailable, but not without others": func(g *trio) {
			g.silent[g.n1], g.n2.Outlived = true, "n1"
			g.n3.Position, g.n3.Unavailable = later, true
			g.expect(Behind, "n3")
			g.Forced = true
			g.expect(Leads, "")
			g.n3.Unavailable = false
			g.expect(Behind, "n3")
		},
		"a copy that has skipped a write goes last among equals": func(g *trio) {
			g.n1.Position, g.n2.Skipped = at(2, "a", 400), true
			g.expect(Behind, "n3")
			g.n3.Skipped = true
			g.expect(Leads, "")
			g.n3.Skipped, g.n3.Unavailable = false, true
			g.expect(Leads, "")
		},
		"keys without a term rank below other keys, but above empty copies": func(g *trio) {
			g.n2.Position, g.n1.Data = Position{}, false
			g.expect(Behind, "n3")
			g.n3.Data = false
			g.expect(Leads, "")
			g.n2.Data = false // among empty copies, the term counts again
			g.expect(Behind, "n1")
		},
		"a master without a term ranks above every copy, if it has keys": func(g *trio) {
			g.n1.Position = at(0, "", Unbounded)
			g.expect(Behind, "n1")
			g.n1.Data = false
			g.expect(Leads, "")
		},
	} {
		t.Run(name, func(t *testing.T) { story(newTrio(t)) })
	}
}

func TestPositionOfAnAbsentNodeIsItsLatestSighting(t *testing.T) {
	c := Case{Answers: []Answer{
		{Node: "n2", Remembers: []Sighting{{Node: "n1", Position: at(2, "a", 600)}, {Node: "n3", Position: at(3, "b", 900)}}},
		{Node: "n3", Remembers: []Sighting{{Node: "n1", Position: at(2, "a", 500)}}},
	}}
	if got, answered := c.PositionOf("n1"); got != at(2, "a", 600) || answered {
		t.Errorf("got %+v, answered %t", got, answered)
	}
}

func TestHasTerm(t *testing.T) {
	c := Case{Answers: []Answer{{Position: at(2, "recorded", 1)}, {Position: at(0, "seen", 1)}}}
	for replID, want := range map[string]bool{"recorded": true, "seen": false, "other": false} {
		if got := c.HasTerm(replID); got != want {
			t.Errorf("HasTerm(%q) = %t", replID, got)
		}
	}
}
