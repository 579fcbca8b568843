//go:build sim

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	largeDataset = `
		seed 1 plain=false persist=true evidence=true
		saves take=600ms
		loads take=600ms
		forks take=100ms
		at 50ms: apply target=main
		`
	largeSynchronous = largeDataset + `synchronous servers=3
		proxies first=apart
		latency=10ms
		faults until=8s
		`
)

// traceFromFault runs a schedule without violations, and returns its trace from the first event of a kind.
func traceFromFault(t *testing.T, schedule string, kind Kind) string {
	t.Helper()
	s, err := ParseSchedule(schedule)
	errtest.Must(t, err)
	r := run(t, s, true)
	if len(r.Violations) > 0 || r.Coverage.Safe == 0 || r.Coverage.Faults[kind] == 0 {
		t.Errorf("%d writes were kept; faults: %v; violations: %q\n%s", r.Coverage.Safe, r.Coverage.Faults, r.Violations, s)
	}
	_, trace, _ := strings.Cut(strings.Join(r.Trace, "\n"), ": "+string(kind)+" target=")
	return trace
}

func TestPlannedRestartNeedsNoFullSync(t *testing.T) {
	for kind, format := range map[Kind]string{
		RestartRedis: largeDataset + "cluster nodes=3\nat 12s: %s target=" + aReplica + " other=1",
		ShutDown:     largeDataset + "at 10s: %s target=n2 for=3s",
		RollOut:      largeSynchronous + "at 4s: %s for=3s",
	} {
		trace := traceFromFault(t, fmt.Sprintf(format, kind), kind)
		full, partial := strings.Count(trace, " full sync of 10."), strings.Count(trace, " partial sync of 10.")
		if full > 0 || partial == 0 {
			t.Errorf("%s causes %d full and %d partial syncs", kind, full, partial)
		}
	}
}

// TestRestartOfTheLastReplica restarts a replica that cannot leave the set, and later kills it.
func TestRestartOfTheLastReplica(t *testing.T) {
	traceFromFault(t, largeSynchronous+`faults until=15s
		at 3.5s: power-off target=n3 for=11s
		at 5s: restart-redis target=n2
		at 11.5s: kill-redis target=n2`, KillRedis)
}

// TestPowerCutDuringRestart cuts the power during the final save, the load and the rewrite, and after them.
func TestPowerCutDuringRestart(t *testing.T) {
	for at := 4600 * time.Millisecond; at < 6500*time.Millisecond; at += 600 * time.Millisecond {
		traceFromFault(t, fmt.Sprintf(largeSynchronous+`at 4s: restart-redis target=n2
			at %v: power-off-all for=300ms`, at), PowerOffAll)
	}
}

func TestBusyMasterIsKept(t *testing.T) {
	for _, kind := range stalls() {
		traceFromFault(t, fmt.Sprintf(largeSynchronous+"forks take=1.5s\nat 4s: %s target=master for=3s", kind), kind)
	}
}

func TestHungMasterIsReplaced(t *testing.T) {
	for _, events := range []string{
		"faults until=13s\nat 4s: freeze-redis target=master for=7s",
		"lost after=1s\nat 4s: freeze-redis target=master for=3s",
	} {
		frozen, _, _ := strings.Cut(traceFromFault(t, largeSynchronous+events, FreezeRedis), " healed ")
		if !strings.Contains(frozen, "master mode enabled") {
			t.Errorf("no replica took over with:\n%s", events)
		}
	}
}
