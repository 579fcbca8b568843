package switchover

import (
	"strings"
	"testing"
)

// TestResultSummary checks that the summary states the group's health.
func TestResultSummary(t *testing.T) {
	t.Parallel()
	s := Result{Move: Move{MasterBefore: "n1", MasterAfter: "n2"}, HeldMS: 900, Why: "links"}
	if text := strings.Join(s.Summary(), "\n"); !strings.Contains(text, "was on n1 and is now on n2") || !strings.Contains(text, "is not healthy: links") {
		t.Error(text)
	}
	s.Whole, s.WholeMS = true, 1200
	if text := strings.Join(s.Summary(), "\n"); !strings.Contains(text, "healthy again after 1200 ms") {
		t.Error(text)
	}
}

func TestUnchangedSummary(t *testing.T) {
	t.Parallel()
	for text, s := range map[string]Result{
		"the master is already on n1; nothing was changed":       {Move: Move{MasterBefore: "n1", MasterAfter: "n1"}, Whole: true},
		"the master is still on n1; writes were paused for 7 ms": {Move: Move{MasterBefore: "n1", MasterAfter: "n1"}, HeldMS: 7},
		"the master is still on n1":                              {Move: Move{MasterBefore: "n1", MasterAfter: "n1"}},
		"clients are still sent to n1; writes were paused for 7 ms": {
			Move: Move{MasterBefore: "n1", MasterAfter: "n1"}, HeldMS: 7, Why: "cause"},
		"the master is already on n2; nothing was changed": { // in an unhealthy group
			Move: Move{MasterBefore: "n2", MasterAfter: "n2"}, Why: "links"},
	} {
		if got := s.Summary(); len(got) != 1 || got[0] != text {
			t.Errorf("%q, want %q", got, text)
		}
	}
}
