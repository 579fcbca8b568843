package insync

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestConfirmingSuccessor(t *testing.T) {
	// n3 was the master of term 3, and n1 has replaced it.
	story := func(want string, edit func(g *group)) func(*group) {
		return func(g *group) {
			g.members(g.n1, g.n2)
			old := &g.n3.Note.Record
			old.Version, old.Term, old.Master, old.MasterRunID = 3, 3, "n3", g.n3.RunID
			edit(g)
			if got := g.facts(g.n3).ConfirmingSuccessor(); got != want {
				g.t.Errorf("got %q, want %q", got, want)
			}
		}
	}
	scenarios(t, 3, map[string]func(*group){
		"it confirms":            story("n1", func(*group) {}),
		"it has no replica yet":  story("", func(g *group) { g.n1.Acknowledged = map[fleet.Addr]int64{} }),
		"it is not promoted yet": story("", func(g *group) { g.n1.Master = false }),
		"it is silent":           story("", func(g *group) { g.pass(2*lostAfter, g.n1) }),
		"it is a former master":  story("", func(g *group) { g.n3.Note.Record.Term = 6 }),
		"it has another record":  story("", func(g *group) { g.n3.Note.Record.Generation++ }),
		"it has been replaced":   story("", func(g *group) { g.n1.Note.Record.Term, g.n1.Note.Record.Master = 6, "n2" }),
		"it needs this server":   story("", func(g *group) { g.n1.Note.Barrier.Replicas["n3"] = g.n3.Addr }),
	})
}
