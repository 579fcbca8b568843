package switchover

import (
	"context"

	"github.com/redfleet/redfleet/internal/effect"
)

// unasked is a hook that fails the test if a failover is requested.
func (g *group) unasked(_ context.Context, l effect.Label, at effect.Point) error {
	if l == LabelAsk && at == effect.Before {
		g.t.Error("a sentinel was asked")
	}
	return nil
}

// goesOn checks that the master is unchanged, accepts writes and has lost none.
func (g *group) goesOn(out Outcome) {
	g.t.Helper()
	g.writing(100)
	if found := g.judge()[0]; found.Lost > 0 || found.Dual > 0 {
		g.t.Errorf("%+v", found)
	}
	if master := g.whole(); master.Node != out.From.Node {
		g.t.Errorf("%s is master, and not %s", master.Node, out.From.Node)
	}
}
