package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/packaging/prometheus"
)

// expect updates a tracker at a second of the test, and compares its events.
func expect(t *testing.T, tracker *Tracker, second int, problems []assess.Problem, want ...string) []fleet.Event {
	t.Helper()
	events := tracker.Update(problems, at.Now().Add(time.Duration(second)*time.Second))
	var got []string
	for _, e := range events {
		got = append(got, fmt.Sprint(e.Code, " ", e.Severity, " ", e.Alert.Name, " ", e.Group))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("at %d s: got %q, want %q", second, got, want)
	}
	return events
}

func TestAnAlertStartsAndEndsOnce(t *testing.T) {
	tracker, outage := NewTracker("shop", nil), []assess.Problem{{Kind: assess.NoMaster, Group: "jobs"}}
	expect(t, tracker, 0, outage)
	expect(t, tracker, 9, nil)
	expect(t, tracker, 20, outage)
	if wait := tracker.Wait(at.Now().Add(24*time.Second), time.Minute); wait != 6*time.Second {
		t.Errorf("the next update is due in %s", wait)
	}
	started := expect(t, tracker, 30, outage, "alert-started critical RedfleetNoMaster jobs")[0]
	if a := started.Alert; !a.Since.Equal(at.Now().Add(20*time.Second)) || !strings.Contains(a.FirstStep, "redfleet status jobs") {
		t.Errorf("the alert is %+v", a)
	}
	expect(t, tracker, 31, nil)
	expect(t, tracker, 40, outage)

	successor := NewTracker("shop", tracker.Firing())
	expect(t, successor, 100, outage)
	expect(t, successor, 200, nil)
	expect(t, successor, 210, nil, "alert-ended critical RedfleetNoMaster jobs")
	expect(t, successor, 300, nil)
	if firing := successor.Firing(); len(firing) > 0 {
		t.Errorf("still firing: %v", firing)
	}
}

func TestOneCauseIsOneMessage(t *testing.T) {
	var problems []assess.Problem
	for _, group := range []string{"cache", "jobs"} {
		problems = append(problems, assess.Problem{Kind: assess.NodeGone, Group: group, Node: "n3"},
			assess.Problem{Kind: assess.Drift, Group: group, Node: "n1"})
	}
	tracker := NewTracker("shop", nil)
	expect(t, tracker, 0, problems)
	expect(t, tracker, 10, problems, "alert-started warning RedfleetNodeGone cache,jobs",
		"alert-started warning RedfleetDrift cache", "alert-started warning RedfleetDrift jobs")
}

func TestAHiddenProblemIsNoAllClear(t *testing.T) {
	tracker := NewTracker("shop", []fleet.Alert{alertFor(assess.Problem{Kind: assess.NodeGone, Group: "jobs", Node: "n3"})})
	outage := []assess.Problem{{Kind: assess.NoMaster, Group: "jobs"}}
	expect(t, tracker, 0, outage)
	events := expect(t, tracker, 10, outage, "alert-started critical RedfleetNoMaster jobs", "alert-ended warning RedfleetNodeGone jobs")
	if !strings.HasSuffix(events[1].Why, "still firing: RedfleetNoMaster") {
		t.Errorf("the end says: %s", events[1].Why)
	}
}

func TestFiringTrustsOnlyAMaintainedRecord(t *testing.T) {
	for name, c := range map[string]struct {
		leader string
		isOld  bool
		want   []string
	}{
		"a leader":          {"c1", false, []string{"RedfleetMemoryFull", "RedfleetDrift"}},
		"no leader":         {"", false, []string{"RedfleetNoLeader", "RedfleetNodeGone"}},
		"a leader of 0.6.0": {"c1", true, []string{"RedfleetNodeGone"}},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		at.Kill(state, "n3")
		state.Silent, state.Services, state.Leader, state.OldLeader = map[string]fleet.MissedCheck{}, nil, &c.leader, c.isOld
		at.Silence(state, "n3")
		for _, kind := range []assess.ProblemKind{assess.Drift, assess.MemoryFull} {
			state.Alerts = append(state.Alerts, alertFor(assess.Problem{Kind: kind, Group: at.Group, Node: "n1"}))
		}
		var got []string
		for _, a := range Firing("shop", state, assess.Fleet(state)) {
			got = append(got, a.Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestEveryRuleIsComplete(t *testing.T) {
	for name, rule := range prometheus.Rules() {
		a := prometheus.Describe("shop", fleet.Alert{Name: name, Subject: fleet.Subject{Group: "g", Node: "n", Unit: "u", Operation: "o", Proxy: "p"}})
		if rule.For <= 0 || rule.Severity.Rank() < fleet.SeverityWarning.Rank() || !strings.Contains(a.Summary, "shop") ||
			!strings.HasSuffix(a.FirstStep, ".") {
			t.Errorf("%s is %s after %s: %q, %q", name, rule.Severity, rule.For, a.Summary, a.FirstStep)
		}
	}
	if a := prometheus.Describe("shop", fleet.Alert{Name: "RedfleetOfALaterRelease"}); a.Summary != a.Name {
		t.Errorf("an unknown alert has the summary %q", a.Summary)
	}
}
