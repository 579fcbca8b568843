package replace_test

import (
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// removals returns the two ways to remove n5 from a group.
func removals() map[string]func(*village) string {
	return map[string]func(*village) string{
		"apply":       func(v *village) string { return v.apply(on(four, four)) },
		"node remove": func(v *village) string { v.Ask("n5", ""); return "r0" },
	}
}

func TestResetsAreBounded(t *testing.T) {
	for name, remove := range removals() {
		t.Run(name, func(t *testing.T) {
			v := newVillage(t, fleet.Sentinel, 5)
			v.after = func() { // the sentinel on n1 discovers the server again after each reset
				s := at.SentinelOn(v.W, "n1").Sentinel
				if at.Seen(s.Replicas, at.Server("n5")) == nil {
					s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: at.Server("n5"), Flags: "s_down"})
				}
			}
			id := remove(v)
			for _, want := range []int{12, 24} {
				v.until("the halt", func() bool { return v.W.Requests[id].Halted })
				r := v.W.Requests[id]
				if n := strings.Count(v.story(), "to forget"); n != want || !strings.Contains(r.Waits, "after 12 resets the sentinels have discovered 10.0.0.5:") {
					t.Fatalf("after %d resets, want %d, it says %q", n, want, r.Waits)
				}
				v.W.Requests[id], _ = operation.Resume(r)
			}
			v.after = nil
			v.until("the end", v.Done)
		})
	}
}

func TestRemovalHaltsForAFailingAgent(t *testing.T) {
	for name, remove := range removals() {
		t.Run(name, func(t *testing.T) {
			v, failure := newVillage(t, fleet.Sentinel, 5), fleet.Failure{Action: "raise-priority", Error: "no permission"}
			v.after = func() { r := at.Redis(v.W, "n5"); r.Retired, r.Failure = false, failure }
			id := remove(v)
			v.waits(id, "to stop on n5")
			failure.Action = "retire"
			v.waits(id, "on n5: no permission. Fix that, then run redfleet operations resume "+id)
		})
	}
}
