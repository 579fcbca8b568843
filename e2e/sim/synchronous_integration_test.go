//go:build sim

package sim

import (
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestSynchronousSchedules replays faults with which 0.4.0 loses confirmed writes.
func TestSynchronousSchedules(t *testing.T) {
	const begin = `seed 1 plain=false persist=true evidence=true
		synchronous servers=3
		proxies first=apart
		saves take=100ms
		latency=5ms
		faults until=16s
		at 50ms: apply target=main`
	for name, events := range map[string]string{
		"a replica rejects writes, and then the master fails": `
			at 5s: reject-writes target=n2 for=1s
			at 7s: power-off target=n1 for=4s`,
		"a rolled-back disk meets a member whose agent was down": `
			at 4s: publish for=8s
			at 4.1s: stop-agent target=n2 for=8s
			at 7s: copy-disk target=n3
			at 12.01s: power-off target=n1 for=3.9s
			at 12.02s: power-off target=n2 for=300ms
			at 12.03s: power-off target=n3 for=300ms
			at 12.2s: roll-back-disk target=n3`,
		"a lost disk takes Consul back to an older set": `
			at 4s: consul-rollback for=4.2s
			at 4.5s: power-off target=n3 for=4s
			at 8s: power-off target=n1 for=7.5s
			at 8.01s: lose-disk target=n2 for=400ms`,
		"new proxies read a Consul from before the level was raised": `
			at 4s: consul-rollback for=6s
			at 4.1s: raise-level for=3s
			at 9.9s: consul-refused target=c1 for=5s
			at 9.91s: consul-refused target=c2 for=5s
			at 10.1s: replace-proxy
			at 12s: isolate target=n1 for=3s`,
	} {
		t.Run(name, func(t *testing.T) {
			s, err := ParseSchedule(begin + events)
			errtest.Must(t, err)
			r := run(t, s, false)
			if len(r.Violations) > 0 || r.Coverage.Safe == 0 {
				t.Errorf("%d writes were kept; violations: %q", r.Coverage.Safe, r.Violations)
			}
			for _, e := range s.Events {
				if r.Coverage.Faults[e.Kind] == 0 {
					t.Errorf("the event did not occur: %s", e)
				}
			}
		})
	}
}
