package main

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// history returns one line per revision.
func (s *site) history() (lines []string) {
	s.t.Helper()
	var doc struct{ Revisions []revisions.Revision }
	if got := s.run("spec", "history", "-o", "json"); json.Unmarshal([]byte(got.stdout), &doc) != nil {
		s.t.Fatalf("%+v", got)
	}
	for _, r := range doc.Revisions {
		lines = append(lines, fmt.Sprintf("%d %s: %s", r.Number, r.Command, r.Summary))
	}
	return lines
}

// TestSpecHistory checks that every spec change creates a revision, even if written by an older
// version.
func TestSpecHistory(t *testing.T) {
	newSite(t).run("spec", "history").want(t, exitOther, "", "has no spec")
	s := running(t, tuned)
	s.run("spec", "revert").want(t, exitOther, "", "no revision before the current spec")
	s.run("apply", file(t, "spec.toml", tuned+"hz = 20\n")).want(t, exitGood, "applied", "")
	s.run("operations", "abort").want(t, exitGood, "aborted", "")
	rec := s.spec()
	rec.Spec.Groups[0].Config["timeout"] = []string{"9"}
	s.put(s.keys.Spec(), rec) // as version 0.1.0 does
	want := []string{"1 apply: main added", "2 apply: main config.hz", "3 operations abort: main config.hz", "4 : main config.timeout"}
	if diff := cmp.Diff(want, s.history()); diff != "" {
		t.Error(diff)
	}
	s.run("spec", "history").want(t, exitGood, `main config.timeout: not set → 9`, "")
	s.run("spec", "diff").want(t, exitGood, `config.timeout: not set → 9`, "")
	s.run("spec", "diff", "1", "3").want(t, exitGood, "no difference", "")
	s.run("spec", "show", "2").want(t, exitGood, "hz = ", "")
	s.run("spec", "show", "two").want(t, exitUsage, "", "1 to 4 are available")
	s.run("spec", "revert", "2").want(t, exitPending, "hz 20", "nothing was changed")
	s.run("spec", "revert", "2", "--yes").want(t, exitGood, "applied", "")
	s.run("group", "remove", "main", "--yes").want(t, exitGood, "submitted", "")
	if diff := cmp.Diff(append(want, "5 spec revert 2: main config.hz, main config.timeout", "6 group remove: main removed"), s.history()); diff != "" {
		t.Error(diff)
	}

	if _, err := s.client.Txn(t.Context(), consul.Set(s.keys.Revisions()+"000000002", []byte("?"))); err != nil {
		t.Fatal(err)
	}
	s.run("spec", "history").want(t, exitGood, "group remove", "")
	s.run("spec", "revert", "2").want(t, exitOther, "", "revision 2 cannot be read")
}
