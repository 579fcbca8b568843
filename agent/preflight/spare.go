package preflight

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// spareCheckInterval is how often a spare repeats its checks, since a countdown can take hours.
const spareCheckInterval = 30 * time.Second

// spareChecks is the state of the checks that a goal requests from a spare.
type spareChecks struct {
	// nodes lists the dead nodes, and results holds the errors for each. A report may share results, so it is never modified.
	nodes   []string
	results map[string]string
	dueAt   time.Time
	// running receives the results of the current run. It is nil if none is running.
	running chan map[string]string
}

// CheckAsSpare runs the gate's check for the instances of dead nodes in the background, and returns the latest results.
// Without a gate, all instances pass.
func (g *Gate) CheckAsSpare(ctx context.Context, goal fleet.Goal) (results map[string]string) {
	var nodes []string
	for _, c := range goal.SpareChecks {
		nodes = append(nodes, c.Node)
	}
	if g == nil {
		return resultsOf(goal.SpareChecks, func(fleet.SpareCheck) string { return "" })
	}
	s := &g.spare
	if !slices.Equal(s.nodes, nodes) {
		*s = spareChecks{nodes: nodes}
	}
	select {
	case s.results = <-s.running:
		s.running, s.dueAt = nil, g.Now().Add(spareCheckInterval)
	default:
	}
	if len(nodes) > 0 && s.running == nil && !g.Now().Before(s.dueAt) {
		done := make(chan map[string]string, 1)
		s.running = done
		g.work.Go(func() {
			done <- resultsOf(goal.SpareChecks, func(c fleet.SpareCheck) string {
				failed, _ := failedChecks(g.Check(ctx, fleet.Goal{Node: c.Node, Epoch: goal.Epoch, Instances: c.Instances}))
				return failed
			})
			g.Wake()
		})
	}
	return s.results
}

func resultsOf(checks []fleet.SpareCheck, run func(fleet.SpareCheck) string) map[string]string {
	if len(checks) == 0 {
		return nil
	}
	results := map[string]string{}
	for _, c := range checks {
		results[c.Node] = run(c)
	}
	return results
}
