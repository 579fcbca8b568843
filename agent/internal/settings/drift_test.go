package settings

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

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
