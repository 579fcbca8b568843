package coordinator

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
)

func TestACountdownRestartsAfterAnyInterruption(t *testing.T) {
	dead := []spare.Lost{{Node: "n3"}}
	for name, tc := range map[string]struct {
		between []spare.Lost
		want    time.Duration
	}{
		"still dead":   {dead, 2 * time.Minute},
		"briefly back": {nil, 0},
		"held":         {[]spare.Lost{{Node: "n3", Hold: "2 nodes are offline together"}}, 0},
	} {
		now := time.Now()
		clock := timers{now: func() time.Time { return now }}
		for _, lost := range [][]spare.Lost{dead, tc.between, dead} {
			now = now.Add(time.Minute)
			clock.updateCountdowns(lost)
		}
		if got := now.Sub(clock.countdowns[0].since); got != tc.want {
			t.Errorf("%s: dead for %s, want %s", name, got, tc.want)
		}
	}
}
