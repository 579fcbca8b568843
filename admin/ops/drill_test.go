package ops

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/internal/drill"
)

// TestForetold checks that a drill's prompt describes the client impact, including writes lost on
// an isolated master.
func TestForetold(t *testing.T) {
	t.Parallel()
	const wait = "Clients cannot write"
	for kind, want := range map[drill.Kind]string{drill.Failover: wait, drill.Kill: wait, drill.Isolate: "for 20s. Clients can still reach it, and the writes that it accepts are lost"} {
		got := describeImpact(rehearsal.Options{Kind: kind, Cut: 20 * time.Second}, "n2")
		if !strings.Contains(got, want) || kind == drill.Isolate && strings.Contains(got, wait) {
			t.Errorf("%s: %q", kind, got)
		}
	}
}

// TestDrillEnds checks the precedence of exit codes: violation, unhealthy group, leftover keys.
func TestDrillEnds(t *testing.T) {
	t.Parallel()
	keys := errors.New("keys of the drill may be left")
	for name, tt := range map[string]struct {
		report drill.Report
		err    error
		want   int
	}{
		"good":                            {drill.Report{Done: true, Whole: true}, nil, admin.ExitOK},
		"keys stay":                       {drill.Report{Done: true, Whole: true}, keys, admin.ExitFailed},
		"not whole":                       {drill.Report{Done: true}, nil, admin.ExitUnreachable},
		"not whole, and keys stay":        {drill.Report{Done: true}, keys, admin.ExitUnreachable},
		"a violation":                     {drill.Report{Done: true, Whole: true, Violations: []string{"x"}}, nil, admin.ExitCheckFailed},
		"a violation, and keys stay":      {drill.Report{Done: true, Whole: true, Violations: []string{"x"}}, keys, admin.ExitCheckFailed},
		"a violation, and it's not whole": {drill.Report{Done: true, Violations: []string{"x"}}, nil, admin.ExitCheckFailed},
		"nothing was done":                {drill.Report{}, rehearsal.ErrNoEffect, admin.ExitFailed},
	} {
		if got := admin.ExitCode(errors.Join(tt.err, drillError(tt.report))); got != tt.want {
			t.Errorf("%s: exit code %d, want %d", name, got, tt.want)
		}
	}
}
