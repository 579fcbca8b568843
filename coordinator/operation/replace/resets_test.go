package replace_test

import (
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// removals returns the two ways to remove n5 from a group.
func removals() map[string]func(*fixture) string {
	return map[string]func(*fixture) string{
		"apply":       func(f *fixture) string { return f.apply(on(four, four)) },
		"node remove": func(f *fixture) string { f.Ask("n5", ""); return "r0" },
	}
}

func TestResetsAreBounded(t *testing.T) {
	for name, remove := range removals() {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fleet.Sentinel, 5)
			f.after = func() { // the sentinel on n1 discovers the server again after each reset
				s := at.SentinelOn(f.W, "n1").Sentinel
				if at.Seen(s.Replicas, at.Server("n5")) == nil {
					s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: at.Server("n5"), Flags: "s_down"})
				}
			}
			id := remove(f)
			for _, want := range []int{12, 24} {
				f.until("the halt", func() bool { return f.W.Operations[id].Halted })
				op := f.W.Operations[id]
				if n := strings.Count(f.trace(), "to forget"); n != want || !strings.Contains(op.Waits, "after 12 resets the sentinels have discovered 10.0.0.5:") {
					t.Fatalf("after %d resets, want %d, it reports %q", n, want, op.Waits)
				}
				f.W.Operations[id], _ = operation.Resume(op)
			}
			f.after = nil
			f.until("the end", f.Done)
		})
	}
}

func TestRemovalHaltsForAFailingAgent(t *testing.T) {
	for name, remove := range removals() {
		t.Run(name, func(t *testing.T) {
			f, failure := newFixture(t, fleet.Sentinel, 5), fleet.Failure{Action: "raise-priority", Error: "no permission"}
			f.after = func() { r := at.Redis(f.W, "n5"); r.Retired, r.Failure = false, failure }
			id := remove(f)
			f.waits(id, "to stop on n5")
			failure.Action = "retire"
			f.waits(id, "on n5: no permission. Fix that, then run redfleet operations resume "+id)
		})
	}
}
