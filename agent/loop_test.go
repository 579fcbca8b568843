package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestForgetFailed checks that a failure is kept until it has expired and its step is no longer
// planned.
func TestForgetFailed(t *testing.T) {
	now := time.Unix(1000, 0)
	a := &agent{environment: environment{now: func() time.Time { return now }}, instances: instance.Map[instanceState]{
		"just-now":   {failure: failure{until: now.Add(time.Second)}},
		"to-be-done": {failure: failure{until: now}},
		"done-with":  {failure: failure{until: now}},
	}}
	a.dropExpiredFailures([]converge.Step{{Instance: "to-be-done"}})
	for id, in := range a.instances {
		if dropped := in.failure == (failure{}); dropped != (id == "done-with") {
			t.Errorf("%s: dropped is %t", id, dropped)
		}
	}
}

// TestWithoutAOF checks that a newly enabled AOF counts only after its first rewrite.
func TestWithoutAOF(t *testing.T) {
	for name, tc := range map[string]struct {
		was  bool
		info redis.Info
		want bool
	}{
		"off":                        {false, redis.Info{}, true},
		"on":                         {false, redis.Info{AOF: true}, false},
		"on, and being rewritten":    {false, redis.Info{AOF: true, AOFRewrite: true}, false},
		"turned on, not written yet": {true, redis.Info{AOF: true, AOFRewrite: true}, true},
		"turned on, and written":     {true, redis.Info{AOF: true}, false},
	} {
		if got := withoutAOF(tc.was, &tc.info); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestFailureIsReportedAfterAMinute(t *testing.T) {
	start, err := time.Unix(1000, 0), errors.New("disk full")
	f := failure{}.withError(converge.SetPasswords, err, start).withError(converge.SetPasswords, err, start.Add(30*time.Second))
	if got := f.reported(); got != (fleet.Failure{}) {
		t.Errorf("reported after 30 s: %+v", got)
	}
	if got := f.withError(converge.Retire, err, start.Add(time.Minute)).reported(); got != (fleet.Failure{}) {
		t.Errorf("reported at the first failure of another step: %+v", got)
	}
	if got := f.withError(converge.SetPasswords, err, start.Add(time.Minute)).reported(); got != (fleet.Failure{Action: "set-passwords", Error: "disk full"}) {
		t.Errorf("after a minute: %+v", got)
	}
}
