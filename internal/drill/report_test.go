package drill

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// checkedDrill returns a history with one fault, and its result.
func checkedDrill() (history.History, history.Result) {
	h := history.History{Groups: []history.Group{{Name: "main", Kept: []history.Kept{{}}}},
		Faults: []history.Fault{{Number: 1, Start: 2 * time.Second, Whole: 5 * time.Second}}}
	return h, history.Result{Violations: []string{"v"}, Rows: []history.Row{
		{All: history.Found{Gap: 30 * time.Millisecond, Lost: 1, LostWaited: 1}},
		{All: history.Found{Gap: 400 * time.Millisecond, Acknowledged: 90, Failed: 8, Waited: 40, Lost: 2, LostWaited: 1,
			Dual: 20 * time.Millisecond, Isolated: 50 * time.Millisecond}},
	}}
}

// TestFill checks that a report has the fault's figures plus earlier losses.
func TestFill(t *testing.T) {
	t.Parallel()
	want := Report{Done: true, GapMS: 400, CalmGapMS: 30, Acknowledged: 90, Failed: 8, Lost: 3, Waited: 40, LostWaited: 2, DualMS: 20, AfterCutMS: 50,
		Whole: true, WholeMS: 3000, Looked: true, Violations: []string{"v"}}
	if diff := cmp.Diff(want, Report{}.Fill(checkedDrill())); diff != "" {
		t.Errorf("a whole drill (-want +got):\n%s", diff)
	}
	h, found := checkedDrill()
	h.Groups, h.Faults[0].Whole, h.Faults[0].Why = nil, 0, "links"
	want.Looked, want.Whole, want.WholeMS, want.Why = false, false, 0, "links"
	if diff := cmp.Diff(want, Report{}.Fill(h, found)); diff != "" {
		t.Errorf("not whole, and not compared (-want +got):\n%s", diff)
	}
	h, found = checkedDrill()
	h.Groups[0].Kept, found.Rows = nil, nil
	if diff := cmp.Diff(Report{Violations: []string{"v"}}, Report{}.Fill(h, found)); diff != "" {
		t.Errorf("nothing was recorded (-want +got):\n%s", diff)
	}
}

// TestClaims checks that only a switchover claims to lose nothing.
func TestClaims(t *testing.T) {
	t.Parallel()
	for kind, want := range map[Kind]int{Failover: 0, Kill: history.Unclaimed, Isolate: history.Unclaimed} {
		if c := Claims(kind, "main"); len(c) != 1 || c[0].Lost != want || c[0].Dual != time.Duration(want) || c[0].LostWaited != 0 {
			t.Errorf("%s claims %+v", kind, c)
		}
	}
}

// TestSummary checks that an unknown loss is not reported as zero.
func TestSummary(t *testing.T) {
	t.Parallel()
	text := strings.Join(Report{Kind: Isolate, Done: true, Move: switchover.Move{MasterBefore: "n1"}, Why: "roles: two masters"}.Summary(), "\n")
	for _, want := range []string{"number of lost writes is unknown", "not become healthy before the timeout: roles: two masters", "an unknown node (no sentinel majority)", "into the partition"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	if text := strings.Join(Report{Done: true, Looked: true, Whole: true, WholeMS: 7}.Summary(), "\n"); !strings.Contains(text, "0 acknowledged writes were lost") ||
		!strings.Contains(text, "healthy again after 7 ms") {
		t.Error(text)
	}
}

// TestNothingDone checks that a drill that changed nothing reports neither a gap nor an unhealthy
// group.
func TestNothingDone(t *testing.T) {
	t.Parallel()
	h := history.History{Groups: []history.Group{{Name: "main"}}, Length: time.Second}
	r := Report{Kind: Failover, Move: switchover.Move{MasterBefore: "n1", MasterAfter: "n1"}}.Fill(h, history.Check(h))
	if text := r.Summary(); r.Done || len(text) != 1 || text[0] != "the drill caused no failure; the master is on n1" {
		t.Errorf("%+v: %q", r, text)
	}
}

// TestOnMachine checks that only a switchover can run from any host.
func TestOnMachine(t *testing.T) {
	t.Parallel()
	if !Kill.OnNode() || !Isolate.OnNode() || Failover.OnNode() {
		t.Error("a kill and an isolation are done on the master's machine, a failover is not")
	}
}

// TestSynchronousGuarantee checks that a lost proxied write fails even a drill that tolerates other losses.
func TestSynchronousGuarantee(t *testing.T) {
	t.Parallel()
	writes := func(lastKept int) history.Group {
		return history.Group{Name: "main", Writers: []history.Writer{{Name: "w"}},
			Writes: []history.Write{{Writer: "w", Seq: 0, End: 1}, {Writer: "w", Seq: 1, End: 3}},
			Kept:   []history.Kept{{Writer: "w", Time: 5, Spans: []history.Span{{0, lastKept}}}}}
	}
	for lost, want := range []string{"was verified: 0 of the 2 writes", "was violated: 1 of the 2 writes"} {
		g, claims := writes(0), Claims(Kill, "main")
		g.Proxied, claims[0].Synchronous = new(writes(1-lost)), true
		h := history.History{Groups: []history.Group{g}, Length: 6, Faults: []history.Fault{{Number: 1, Start: 2, Whole: 4, Claims: claims}}}
		r := Report{}.Fill(h, history.Check(h))
		if text := strings.Join(r.Summary(), "\n"); len(r.Violations) != lost || !strings.Contains(text, want) {
			t.Errorf("want %q, got violations %q and\n%s", want, r.Violations, text)
		}
		if r.Looked = false; !strings.Contains(r.guarantee(), "not verified") {
			t.Errorf("without a comparison: %s", r.guarantee())
		}
	}
}
