package view

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDrainedNode checks that status rules out a promotion only where Sentinel chooses the master.
func TestDrainedNode(t *testing.T) {
	t.Parallel()
	const never, afterFailure = "are not promoted until", "are promoted only after a failure"
	for name, c := range map[string]struct {
		group fleet.Assessment
		want  string
	}{
		"sentinel":    {fleet.Assessment{Topology: fleet.Sentinel}, never},
		"synchronous": {fleet.Assessment{Topology: fleet.Sentinel, InSync: &fleet.InSyncReport{}}, afterFailure},
		"cluster":     {fleet.Assessment{Topology: fleet.Cluster}, afterFailure},
	} {
		var b strings.Builder
		c.group.Drained = []string{"n3"}
		errtest.Must(t, details(&b, c.group, Style{}))
		if !strings.Contains(b.String(), "n3 is drained: its servers "+c.want) {
			t.Errorf("%s: %q lacks %q", name, b.String(), c.want)
		}
	}
}

// TestSwitchoverRequestEvent checks the text of the event with its code, and without it as version 0.2.0 stores it.
func TestSwitchoverRequestEvent(t *testing.T) {
	t.Parallel()
	current := fleet.PlannedFailover(time.Time{}, "ann", "redfleet failover", "main", "n1")
	old := current
	old.Code = ""
	var b strings.Builder
	errtest.Must(t, Events(&b, []fleet.Event{current, old}, time.UTC, Style{}))
	if strings.Count(b.String(), " switchover requested: redfleet failover, by ann\n") != 2 {
		t.Errorf("the events are:\n%s", b.String())
	}
}
