package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/internal/fleet"
)

// comparer simulates the coordinator's comparisons. Each lasts for takes, and ends with outcome.
type comparer struct {
	takes    time.Duration
	outcome  copies.Result
	requests []copies.Request
	began    time.Time
}

func (f *fixture) compare(r copies.Request) {
	f.comparer.requests, f.comparer.began = append(f.comparer.requests, r), f.Now
}

func (f *fixture) compared(r copies.Request) *copies.Result {
	c := f.comparer
	switch {
	case len(c.requests) == 0 || c.requests[len(c.requests)-1].Token != r.Token:
		return nil
	case f.Now.Before(c.began.Add(c.takes)):
		return &copies.Result{Began: c.began}
	}
	c.outcome.Began, c.outcome.Ended = c.began, c.began.Add(c.takes)
	return &c.outcome
}

// newAffected returns a group on a version of Redis. Only its master has run HPERSIST, and reports that only once.
func newAffected(t *testing.T, version string, c comparer) *fixture {
	f := newFixture(t)
	f.comparer = c
	f.edit = func(at string, r *fleet.InstanceReport) {
		r.Redis.Version, r.GroupID = version, f.W.Groups[assesstest.Group].ID
		if at == "main n1" {
			r.Redis.EngineBugs = []string{fleet.BugLatePersist}
		}
	}
	f.wait(2 * time.Second)
	f.edit = func(_ string, r *fleet.InstanceReport) { r.Redis.Version = version }
	f.wait(2 * time.Second)
	return f
}

func restartAll(r *fleet.Rollout) { r.Again = true }

func TestCopiesGateIsFreeWithoutTheBug(t *testing.T) {
	neverRan := newFixture(t)
	neverRan.edit = func(_ string, r *fleet.InstanceReport) { r.Redis.Version = "8.8.0" }
	for _, f := range []*fixture{neverRan, newAffected(t, "7.2.4", comparer{})} {
		f.phase(f.ask(nil, restartAll), fleet.OperationDone)
		if len(f.comparer.requests) > 0 {
			t.Errorf("compared %+v", f.comparer.requests)
		}
	}
}

func TestEqualCopiesPassTheGateHoweverLongItTakes(t *testing.T) {
	f := newAffected(t, "8.8.0", comparer{takes: 2 * deadline})
	id := f.ask(nil, restartAll)
	f.until("a comparison", func() bool { return len(f.comparer.requests) > 0 })
	f.started("main n2", "main n3")
	if r := f.comparer.requests[0]; len(r.Shards) != 1 || r.Shards[0].Master.Node != "n1" || len(r.Shards[0].Replicas) != 2 {
		t.Errorf("compares %+v", r.Shards)
	}
	f.phase(id, fleet.OperationDone)
	if len(f.comparer.requests) != 1 || len(f.moves) != 1 || f.movedAt[0].Before(f.comparer.began.Add(2*deadline)) {
		t.Errorf("%d comparisons, the last at %s; moved at %v", len(f.comparer.requests), f.comparer.began, f.movedAt)
	}
}

func TestUnprovenCopiesHaltTheRollout(t *testing.T) {
	for name, c := range map[string]struct {
		outcome copies.Result
		why     string
	}{
		"different": {copies.Result{Replica: "n3", Differing: 2}, "the replica on n3 differs from its master in 2 of its hash keys"},
		"too large": {copies.Result{Replica: "n2", Uncompared: 1, Oversized: 1}, "1 too large"},
		"hot":       {copies.Result{Replica: "n2", Uncompared: 1, Hot: 1}, "1 changing too fast"},
		"an error":  {copies.Result{Err: "connection refused"}, "connection refused"},
	} {
		for mode, edit := range map[string]func(*fleet.Rollout){"alone": nil, "in a window": inAWindow} {
			t.Run(name+" "+mode, func(t *testing.T) {
				f := newAffected(t, "7.4.7", comparer{takes: time.Second, outcome: c.outcome})
				id := f.ask(threads("2"), edit)
				f.halts(id, c.why)
				if why := f.W.Operations[id].Waits; len(f.moves) > 0 || !strings.Contains(why, "HPERSIST") || !strings.Contains(why, "--skip-gate copies") {
					t.Fatalf("moved from %q: %s", f.moves, why)
				}
				f.skip(id, fleet.GateCopies)
				f.phase(id, fleet.OperationDone)
			})
		}
	}
}

func TestComparisonIsRepeatedAfterAReplicaRestarts(t *testing.T) {
	f := newAffected(t, "8.8.0", comparer{takes: 10 * time.Second})
	id := f.ask(nil, restartAll)
	f.until("a comparison", func() bool { return len(f.comparer.requests) > 0 })
	f.servers["main n2"].starts++
	f.phase(id, fleet.OperationDone)
	if len(f.comparer.requests) != 2 {
		t.Errorf("%d comparisons", len(f.comparer.requests))
	}
}

func TestComparisonIsRepeatedJustBeforeTheWindow(t *testing.T) {
	const takes = 2 * window
	f := newAffected(t, "8.8.0", comparer{takes: takes})
	id := f.ask(threads("2"), inAWindow)
	win := f.announced(id, 1)
	f.phase(id, fleet.OperationDone)
	age := win.Opens.Sub(f.comparer.began.Add(takes))
	if len(f.comparer.requests) != 2 || age < 0 || age > copies.MaxAge || !f.movedAt[0].Equal(win.Opens) {
		t.Errorf("%d comparisons, the last %s before %s; moved at %v", len(f.comparer.requests), age, win.Opens, f.movedAt)
	}
}

func TestDifferenceDuringTheNoticeHaltsTheRollout(t *testing.T) {
	f := newAffected(t, "8.8.0", comparer{takes: time.Second})
	id := f.ask(threads("2"), inAWindow)
	f.announced(id, 1)
	f.until("the second comparison", func() bool { return len(f.comparer.requests) == 2 })
	f.comparer.outcome = copies.Result{Replica: "n2", Differing: 1}
	if f.halts(id, "the copies gate is closed"); len(f.moves) > 0 {
		t.Errorf("moved from %q", f.moves)
	}
}
