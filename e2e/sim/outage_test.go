//go:build sim

package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestOutages replays sequences in which a stale copy could replace a newer one. Every fault must happen, the group must
// serve without an operator, and no write may be lost except in the second before a crash.
func TestOutages(t *testing.T) {
	const (
		aof       = "seed 1 plain=false persist=true evidence=true\nsocket buffer=100\nat 1s: apply target=main\n"
		snapshots = "seed 1 plain=false persist=false evidence=true\nsave every=1h\nat 1s: apply target=main\n"
	)
	for name, schedule := range map[string]string{
		"the master starts first, then a stale replica": aof + `faults until=80s
			at 15s: power-off target=first-other for=24s
			at 25s: power-off target=first-master for=6s
			at 25s: power-off target=first-replica for=45s`,
		"the master starts last after a clean stop": aof + `faults until=80s
			at 15s: power-off target=first-other for=31s
			at 25s: shut-down target=first-replica for=21s
			at 28s: shut-down target=first-master for=48s`,
		"a paused replica resumes next to a restarted one": aof + `faults until=100s
			at 15s: freeze-host target=first-other for=11s
			at 25s: power-off target=first-master for=70s
			at 25s: power-off target=first-replica for=1.5s`,
		"a paused replica of a cluster resumes while its master restarts": aof + `cluster nodes=3
			at 15s: freeze-host target=first-replica for=15.1s
			at 30s: power-off target=first-master for=300ms`,
		"the master's data is rolled back": aof + `faults until=40s
			at 15s: copy-disk target=first-master
			at 25s: shut-down-agent-first target=first-other for=10s
			at 26s: shut-down-agent-first target=first-replica for=9s
			at 27s: shut-down-agent-first target=first-master for=8s
			at 33s: roll-back-data target=first-master`,
		"the master's whole disk is rolled back": aof + `faults until=40s
			at 15s: copy-disk target=first-master
			at 25s: shut-down-agent-first target=first-other for=10s
			at 26s: shut-down-agent-first target=first-replica for=9s
			at 27s: shut-down-agent-first target=first-master for=8s
			at 33s: roll-back-disk target=first-master`,
		"a master without an AOF crashes while its replicas are shut down": snapshots + `faults until=40s
			at 20s: shut-down-agent-first target=first-other for=6s
			at 21s: shut-down-agent-first target=first-replica for=5s
			at 25s: kill-redis target=first-master`,
		"the master's data is lost after both replicas stopped": aof + `faults until=40s
			at 15s: shut-down-agent-first target=first-other for=20s
			at 25s: shut-down-agent-first target=first-replica for=10s
			at 26s: shut-down-agent-first target=first-master for=9s
			at 33s: wipe-data target=first-master`,
		"a stale replica returns while the other replica's agent is frozen": aof + `faults until=50s
			at 15s: power-off target=n3 for=11s
			at 24s: freeze-agent target=n2 for=20s
			at 25s: power-off target=n1 for=20s`,
		"the master cannot write its AOF, then loses power": `seed 176 plain=true persist=true evidence=true
			lost after=600ms
			on "agent: start an instance" after 2: power-off target=self for=4.766729072s
			at 856.779547ms: apply target=main
			at 7.110073445s: read-only target=n1 for=10.872142314s
			at 13.56941688s: power-off target=n3 for=11.155282821s
			at 18.349647457s: power-off target=master for=3.284s`,
	} {
		t.Run(name, func(t *testing.T) {
			s, err := ParseSchedule(schedule)
			errtest.Must(t, err)
			r := run(t, s, true)
			if len(r.Violations) > 0 {
				t.Errorf("violations: %q", r.Violations)
			}
			if i := slices.IndexFunc(r.Trace, func(line string) bool { return strings.Contains(line, "finds nothing") }); i >= 0 {
				t.Error(r.Trace[i])
			}
			lost, lastSecond := r.Coverage.Lost, 3
			if lost[inMinority] > lastSecond || lost[inRace]+lost[withoutAgent]+lost[onReplacedMaster] > 0 || r.Coverage.Safe == 0 {
				t.Errorf("%d writes were kept, and these were lost: %v", r.Coverage.Safe, lost)
			}
		})
	}
}
