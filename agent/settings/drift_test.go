package settings

import (
	"slices"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

func TestDroppedLimitIsReported(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		next   fleet.InstanceGoal
		events int
	}{
		"dropped":           {fleet.InstanceGoal{GroupID: "g"}, 1},
		"set in the spec":   {fleet.InstanceGoal{GroupID: "g", Config: fleet.Directives{"maxmemory": {"0"}}}, 0},
		"a recreated group": {fleet.InstanceGoal{GroupID: "other"}, 0},
	} {
		log, _ := test.NewNullLogger()
		events := 0
		k := &Checker{Log: log, Now: time.Now, Report: func(fleet.Event) { events++ }}
		k.warnOfDroppedLimit(fleet.InstanceGoal{GroupID: "g", Config: fleet.Directives{}.WithChosenMemory(1 << 30)})
		if k.warnOfDroppedLimit(tc.next); events != tc.events {
			t.Errorf("%s: %d events", name, events)
		}
	}
}

// TestSentinelDrift checks that a manual SENTINEL SET is reported with the spec's value.
func TestSentinelDrift(t *testing.T) {
	t.Parallel()
	want := &fleet.Monitor{Quorum: 2, DownAfter: fleet.Duration(5 * time.Second), FailoverTimeout: fleet.Duration(time.Minute), ParallelSyncs: 1}
	is := redis.Instance{Quorum: 1, DownAfter: 5 * time.Second, FailoverTimeout: time.Minute, ParallelSyncs: 1}
	if got := SentinelDriftReport(want, is); got != nil {
		t.Errorf("as in the spec: %q", got)
	}
	is.DownAfter, is.FailoverTimeout, is.ParallelSyncs = 30*time.Second, time.Second, 2
	if got := SentinelDriftReport(want, is); !slices.Equal(got, []string{"down-after-milliseconds 5000", "failover-timeout 60000", "parallel-syncs 1"}) {
		t.Errorf("changed manually: %q", got)
	}
	if got := SentinelDriftReport(nil, is); got != nil {
		t.Errorf("without a goal for sentinels: %q", got)
	}
	if got := SentinelDriftReport(want, redis.Instance{}); got != nil {
		t.Errorf("a sentinel that does not know the master: %q", got)
	}
}
