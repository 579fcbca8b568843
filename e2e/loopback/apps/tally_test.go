//go:build long

package apps

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestTallyLong checks which lost and repeated jobs a crash explains. Real crashes rarely produce any.
//
//suite:ci
func TestTallyLong(t *testing.T) {
	// Submission n takes from second n to n.5. The replicas have submissions 0 to 2, and the master stops after 3.
	var submissions []submission
	for n := range int64(7) {
		submissions = append(submissions, submission{time.Unix(n, 0), time.Unix(n, 5e8), accepted})
	}
	queue := &deployment{application: application{jobs: 1, prefetch: 1}, interrupted: []string{"1.0"}}
	broadcast := &deployment{application: application{jobs: 1, broadcast: true}}
	crashed := crash{time.Unix(3, 0), time.Unix(4, 0)}
	for name, c := range map[string]struct {
		d     *deployment
		crash crash
		runs  []int
		want  result
	}{
		"planned event":      {queue, crash{}, []int{1, 1, 2, 0, 1, 1, 1}, result{lost: 1, doubled: 1}},
		"planned broadcast":  {broadcast, crash{}, []int{0, 1, 1, 1, 1, 1, 1}, result{lost: 1}},
		"unreplicated":       {queue, crashed, []int{1, 1, 1, 0, 1, 1, 1}, result{lost: 1, unreplicated: 1}},
		"beyond prefetch":    {queue, crashed, []int{1, 0, 0, 1, 1, 1, 1}, result{lost: 2, inFlight: 1}},
		"after the crash":    {queue, crashed, []int{1, 1, 1, 1, 0, 1, 2}, result{lost: 1, doubled: 1}},
		"unacknowledged":     {queue, crashed, []int{2, 2, 1, 1, 1, 1, 1}, result{doubled: 2, unacknowledged: 1}},
		"subscriber is back": {broadcast, crashed, []int{0, 1, 1, 0, 0, 1, 0}, result{lost: 4, inFlight: 2}},
	} {
		after := snapshot{submissions: submissions, runs: map[string]int{}}
		for n, runs := range c.runs {
			if runs > 0 {
				after.runs[strconv.Itoa(n)+".0"] = runs
			}
		}
		c.want.submitted = len(submissions)
		if diff := cmp.Diff(c.want, c.d.tally(snapshot{}, after, c.crash), cmp.AllowUnexported(result{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
