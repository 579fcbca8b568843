package converge

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestTries checks that restarts back off in a crash loop, but not after an isolated crash.
func TestTries(t *testing.T) {
	t.Parallel()
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	now, tries := began, Tries{}
	var pauses []time.Duration
	for range 11 {
		at := now
		for tries.backingOff(now) {
			now = now.Add(100 * time.Millisecond)
		}
		pauses = append(pauses, now.Sub(at))
		tries = tries.Another(now)
	}
	want := []time.Duration{0, 0, 0, 1, 2, 4, 8, 16, 32, 60, 60}
	for i, p := range pauses {
		if p != want[i]*time.Second {
			t.Errorf("before start %d it waits %s, want %d s", i+1, p, want[i])
		}
	}
	if again := tries.Another(now.Add(time.Hour)); again.N != 1 || again.Series() {
		t.Errorf("a start after an hour is number %d of a series", again.N)
	}
	if again := tries.Another(now.Add(backoffResetAfter)); again.N != tries.N+1 {
		t.Errorf("a start after %s is number %d of the series", backoffResetAfter, again.N)
	}
	if tries.backingOff(began) {
		t.Error("a clock that was set back holds the instance")
	}
}

// TestAStartOfASeriesWaits checks that the backoff is reported, unless another rule already blocks
// the start.
func TestAStartOfASeriesWaits(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	for name, tc := range map[string]struct {
		starts    int
		last      time.Time
		sentinels []fence.SentinelView
		begins    bool
		rule      string
	}{
		"two starts before":          {startsWithoutBackoff - 1, now, votes("n2"), true, "follow"},
		"a series":                   {startsWithoutBackoff, now, votes("n2"), false, RuleEndsAtStart},
		"a series, and its pause":    {startsWithoutBackoff, now.Add(-time.Second), votes("n2"), true, "follow"},
		"a series, and no sentinels": {startsWithoutBackoff, now, make([]fence.SentinelView, 3), false, "no-majority"},
	} {
		g := goal(fleet.KindRedis, nil)
		id := g.Instances[0].ID
		in := Instance{Identity: group, Memory: Memory{Started: true, ReplID: "a", Tries: Tries{N: tc.starts, Last: tc.last.UnixMilli()}}, Sentinels: tc.sentinels}
		out := Plan(g, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{id: in}})
		if begins := len(out.Steps) == 1; begins != tc.begins || out.Rules[id] != tc.rule {
			t.Errorf("%s: %+v, by the rule %q", name, out.Steps, out.Rules[id])
		}
		if coded := out.Codes[id] == fleet.CodeCrashLoop; coded != (tc.rule == RuleEndsAtStart) {
			t.Errorf("%s: the code is %q", name, out.Codes[id])
		}
	}
}

func TestRestartsAreNotACrashLoop(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	replica := Instance{Unit: fleet.UnitStatus{State: fleet.UnitActive},
		Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true}}
	exiting := Instance{Unit: fleet.UnitStatus{State: fleet.UnitActivating}}
	for name, tc := range map[string]struct {
		kind     fleet.Kind
		in       Instance
		last     time.Time
		restarts bool
	}{
		"a replica during the backoff":  {fleet.KindRedis, replica, now, false},
		"a replica after the backoff":   {fleet.KindRedis, replica, now.Add(-time.Second), true},
		"a sentinel that keeps exiting": {fleet.KindSentinel, exiting, now, true},
	} {
		g := goal(tc.kind, nil)
		g.Instances[0].Restart = 1
		tc.in.Identity = group
		tc.in.Memory = Memory{Started: true, Tries: Tries{N: startsWithoutBackoff, Last: tc.last.UnixMilli()}}
		out := Plan(g, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: tc.in}})
		if got := slices.ContainsFunc(out.Steps, func(s Step) bool { return s.Kind == Restart }); got != tc.restarts {
			t.Errorf("%s: %+v", name, out.Steps)
		}
	}
}
