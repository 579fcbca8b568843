package scaling_test

import (
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAScaleWaitsWhileASyncAdvances lets every job fail for twice the usual limit, and then stalls the sync.
func TestAScaleWaitsWhileASyncAdvances(t *testing.T) {
	const why = "slots cannot move until replica n2:6380 is in sync with n1:6379"
	f := moving(t)
	attempt := func() {
		f.end(why, nil)
		f.step()
		f.later(time.Second)
		f.step()
	}
	for n := range 600 {
		replica := at.At(f.state, at.ShardMember(f.state, 1, 1))
		replica.AdvancedAt, replica.Progress = f.state.Now, &fleet.Progress{Stage: fleet.WorkSyncLoad, Percent: new(40)}
		if attempt(); f.state.Operations["a"].Halted {
			t.Fatalf("halted after %d attempts: %s", n+1, f.state.Operations["a"].Waits)
		}
	}
	stalled := f.state.Now
	for !f.state.Operations["a"].Halted {
		if attempt(); f.state.Now.Sub(stalled) > 6*time.Minute {
			t.Fatalf("still waiting for a stalled sync: %s", f.state.Operations["a"].Waits)
		}
	}
}

func TestAFailedStartDoesNotHaltAScaleWhileTheServerLoads(t *testing.T) {
	f := newFixture(t, 6, 3, 1)
	f.scale("a", 4)
	f.step()
	f.follow()
	member := at.ShardMember(f.state, 4, 1)
	at.StopMember(f.state, member)
	at.At(f.state, member).Failure = fleet.Failure{Action: "start-redis", Error: "timed out"}
	f.edit("a", func(op *fleet.Operation) { op.Since = f.state.Now.Add(-time.Hour) })
	for _, ago := range []time.Duration{time.Second, time.Minute} {
		at.At(f.state, member).AdvancedAt = f.state.Now.Add(-ago)
		if f.is("a", "joining: …"); f.state.Operations["a"].Halted != (ago == time.Minute) {
			t.Errorf("last progress %s ago: %s", ago, f.state.Operations["a"].Waits)
		}
	}
}
