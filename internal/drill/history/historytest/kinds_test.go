package historytest

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// TestKinds checks that faults are aggregated by kind with their loosest claim, and that forbidden
// losses are counted separately.
func TestKinds(t *testing.T) {
	fault := func(number int, kind string, lost int, dual time.Duration) *history.Fault {
		return &history.Fault{Number: number, Kind: kind, Start: time.Second, Whole: time.Duration(number) * 10 * time.Second,
			Claims: []history.Claim{{Group: "main", Lost: lost, Dual: dual, Isolated: history.Unclaimed, Gap: history.Unclaimed}}}
	}
	found := func(lost int, dual time.Duration) map[string]history.Found {
		return map[string]history.Found{"main": {Lost: lost, Dual: dual}}
	}
	r := history.Result{Rows: []history.Row{
		{All: history.Found{Lost: 1}}, // before the first fault nothing may be lost
		{Fault: fault(1, "part", history.Unclaimed, 2*time.Second), Groups: found(7, time.Second)},
		{Fault: fault(2, "part", 0, 3*time.Second), Groups: found(2, 1500*time.Millisecond)},
		{Fault: fault(3, "kill", history.Unclaimed, 0), Groups: found(5, 0)},
		{Fault: &history.Fault{Kind: "kill", Start: time.Second}}, // never recovered
	}}
	kinds := Kinds(r)
	if len(kinds) != 2 || kinds[0].Name != "kill" || kinds[1].Name != "part" {
		t.Fatalf("the kinds are %+v", kinds)
	}
	if kinds[0].Broken != 1 || kinds[0].Whole != 29*time.Second || kinds[1].Broken != 0 {
		t.Errorf("one fault was never over: %+v", kinds)
	}
	part := kinds[1]
	if held := part.Groups["main"]; part.Faults != 2 || part.Whole != 19*time.Second || held.Found.Lost != 9 || held.Found.Dual != 1500*time.Millisecond ||
		held.Claim.Lost != history.Unclaimed || held.Claim.Dual != 3*time.Second || held.Claim.Isolated != history.Unclaimed {
		t.Errorf("two faults of a kind are %+v", part)
	}
	if lost := LostAgainstClaim(r); lost != 3 {
		t.Errorf("lost where nothing may be: %d, not 3", lost)
	}
}
