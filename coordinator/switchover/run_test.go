//go:build integration || long

package switchover

import (
	"testing"
	"time"
)

// TestPlanned checks that a switchover loses no acknowledged write and that two servers never
// accept writes at the same time (hazard S13).
//
//suite:engines
func TestPlanned(t *testing.T) {
	t.Parallel()
	planned(t, newPatientGroup(t), 1, time.Millisecond)
}

// planned runs the given number of switchovers while clients write, pausing between writes.
func planned(t *testing.T, g *group, rounds int, pause time.Duration) {
	t.Helper()
	g.record(4, pause)
	var began []time.Duration
	var outcomes []Outcome
	for round := range rounds {
		if round > 0 {
			g.ready()
		}
		began = append(began, g.rec.Now())
		out, err := Run(t.Context(), g.options(nil))
		if err != nil || out.To.Node == "" || out.To.Node == out.From.Node || len(out.Warnings) > 0 {
			t.Fatalf("%+v, %v", out, err)
		}
		outcomes = append(outcomes, out)
		if master := g.whole(); master.Node != out.To.Node {
			t.Fatalf("%s is master, and not %s", master.Node, out.To.Node)
		}
		g.writing(100)
	}
	judged(t, g.judge(began...), outcomes)
}
