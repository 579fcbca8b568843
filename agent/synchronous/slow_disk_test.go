package synchronous

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

const monitorOn, monitorOff = "CONFIG SET latency-monitor-threshold 49", "CONFIG SET latency-monitor-threshold 0"

// n1 is a replica of n2. One server is slow to answer one query.
func TestSlowReplyTurnsOnTheLatencyMonitor(t *testing.T) {
	type testCase struct {
		server int
		delay  time.Duration
		want   []string
	}
	eachCase(t, map[string]testCase{
		"the master":                     {1, stallAfter + 1, []string{monitorOn}},
		"the local server":               {0, stallAfter + 1, []string{monitorOn}},
		"another replica":                {2, stallAfter + 1, nil},
		"the master is just fast enough": {1, stallAfter, nil},
	}, func(r *rig, tc testCase) {
		r.stall(r.servers()[tc.server], tc.delay)
		r.run(2 * readingInterval)
		r.expectLines("commands", r.n1.commands, tc.want...)
	})
}

// stall starts n1 as a replica of n2, and delays one reply of s. It returns when that reply has arrived.
func (r *rig) stall(s *server, delay time.Duration) {
	r.beginWith(r.n2)
	r.run(0)
	s.delay = delay
	r.run(maxInterval)
	s.delay = 0
	r.run(delay)
}

func TestLatencyMonitorIsRestored(t *testing.T) {
	type testCase struct {
		threshold     string
		during, after []string
	}
	eachCase(t, map[string]testCase{
		"it was off":               {"0", []string{monitorOn}, []string{monitorOn, monitorOff}},
		"an operator turned it on": {threshold: "100"},
	}, func(r *rig, tc testCase) {
		r.n1.threshold = tc.threshold
		r.stall(r.n2, insync.SlowFsync)
		r.run(measureFor - 1)
		r.expectLines("commands during the measurement", r.n1.commands, tc.during...)
		r.run(1)
		r.expectLines("commands after it", r.n1.commands, tc.after...)
	})
}

func TestReplicaReportsTheMastersSlowDisk(t *testing.T) {
	withRig(t, func(r *rig) {
		r.beginWith(r.n2)
		r.n2.threshold, r.n2.fsync, r.n2.delay = insync.LatencyThreshold, 820*time.Millisecond, 820*time.Millisecond
		r.run(25 * time.Second)
		r.expect("the finding", r.report().SlowDisk,
			&fleet.SlowDisk{Node: "n2", Fsync: fleet.Duration(800 * time.Millisecond), Faster: []string{"n1"}})
		r.n2.fsync = 0
		r.run(3 * time.Second)
		r.expect("the finding once only its commands are slow", r.report().SlowDisk, (*fleet.SlowDisk)(nil))
	})
}
