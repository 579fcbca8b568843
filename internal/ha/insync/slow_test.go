package insync

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// run writes for a time, and returns the master's last step. The lagging replicas receive the writes only once in a period.
func (g *group) run(d, period time.Duration, lagging ...*Server) (step Step) {
	for elapsed := lateAfter; elapsed <= d; elapsed += lateAfter {
		g.pass(lateAfter)
		g.write(g.n1.Offset+1, slices.DeleteFunc(slices.Clone(g.servers[1:]), func(s *Server) bool {
			return s.Exited || slices.Contains(lagging, s) && elapsed%period != 0
		})...)
		if step = g.next(g.n1); step.Do == Propose {
			g.store(step.Record, g.servers...)
		}
	}
	return step
}

// expectSet checks the members, and after a slash the slow replicas.
func (g *group) expectSet(step Step, want string) {
	g.t.Helper()
	if got := strings.Join(g.consul.Record.Members(), " ") + "/" + strings.Join(step.Slow, " "); got != want {
		g.t.Errorf("the set is %q, want %q", got, want)
	}
}

func TestSlowReplica(t *testing.T) {
	const stall = 600 * time.Millisecond
	slowDown := func(g *group) { g.t.Helper(); g.expectSet(g.run(6*time.Second, stall, g.n3), "n1 n2/n3") }
	returnsAfter := func(g *group, delay time.Duration) {
		g.t.Helper()
		g.expectSet(g.run(delay-2*time.Second, 0), "n1 n2/n3")
		g.expectSet(g.run(3*time.Second, 0), "n1 n2 n3/")
	}
	scenarios(t, 3, map[string]func(*group){
		"it returns later each time, until it has kept up for long": func(g *group) {
			for _, delay := range []time.Duration{firstDelay, 2 * firstDelay} {
				slowDown(g)
				returnsAfter(g, delay)
			}
			g.run(maxDelay, 0)
			slowDown(g)
			returnsAfter(g, firstDelay)
		},
		"it stays out while it is slow": func(g *group) {
			slowDown(g)
			version := g.consul.Record.Version
			if g.run(4*firstDelay, stall, g.n3); g.consul.Record.Version != version {
				t.Error("the set has changed")
			}
			g.expectSet(g.run(firstDelay+time.Second, 0), "n1 n2 n3/")
		},
		"one that is always a poll behind is slow after slowAfter": func(g *group) {
			g.write(101, g.n2)
			g.next(g.n1)
			for late := lateAfter; late <= slowAfter; late += lateAfter {
				g.pass(lateAfter)
				g.write(g.n1.Offset+1, g.n2)
				g.n3.Offset, g.n1.Acknowledged[g.n3.Addr] = g.n1.Offset-2, g.n1.Offset-2
				if slow := len(g.next(g.n1).Slow) > 0; slow != (late == slowAfter) {
					g.t.Errorf("after %s, it is slow: %t", late, slow)
				}
			}
		},
		"an old reply does not make it slow if it acknowledges": func(g *group) {
			for range 2 * slowAfter / lateAfter {
				g.pass(lateAfter)
				g.write(g.n1.Offset+1, g.n2, g.n3)
				g.n3.Offset -= 5
				g.expect(g.n1, "lead")
			}
		},
		"one that has disconnected is not reported as slow": func(g *group) {
			slowDown(g)
			delete(g.n1.Acknowledged, g.n3.Addr)
			g.pass(lateAfter)
			g.expectSet(g.next(g.n1), "n1 n2/")
		},
		"long stalls count too": func(g *group) { g.expectSet(g.run(30*time.Second, 4*time.Second, g.n3), "n1 n2/n3") },
		"occasional ones do not": func(g *group) {
			for range 10 {
				g.run(5*time.Second, 5*time.Second, g.n3)
				g.expectSet(g.run(10*time.Second, 0), "n1 n2 n3/")
			}
		},
		"replicas that are equally slow stay": func(g *group) {
			g.expectSet(g.run(time.Minute, stall, g.n2, g.n3), "n1 n2 n3/")
			g.expectSet(g.run(time.Second, 0), "n1 n2 n3/")
		},
		"writes need it": func(g *group) {
			slowDown(g)
			g.exit(g.n2)
			g.expectSet(g.run(2*time.Second, stall, g.n3), "n1 n3/")
		},
		"a planned stop needs it": func(g *group) {
			slowDown(g)
			g.n2.Note.Leaving = true
			g.expectSet(g.run(2*time.Second, stall, g.n3), "n1 n3/")
		},
		"a rollout needs it": func(g *group) {
			slowDown(g)
			g.maintenance = true
			g.expectSet(g.run(2*time.Second, stall, g.n3), "n1 n2 n3/")
		},
	})
}

func TestDelayIsForgottenAfterMaxDelay(t *testing.T) {
	for keptUp, want := range map[time.Duration]time.Duration{maxDelay: 2 * firstDelay, maxDelay + 1: firstDelay} {
		r := pace{late: slowAfter, until: time.Unix(1000, 0), delay: firstDelay}
		if r.addLate(lateAfter, r.until.Add(keptUp)); r.delay != want {
			t.Errorf("after keeping up for %s, the delay is %s, want %s", keptUp, r.delay, want)
		}
	}
}
