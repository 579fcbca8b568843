package assess

import (
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func has(node string, c fleet.Capacity) edit {
	return server(node, func(r *fleet.RedisReport) { r.Capacity = c })
}

func lastReported(node string, ago time.Duration) edit {
	return func(state fleet.State) {
		at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.At = state.Now.Add(-ago) })
	}
}

func TestRisks(t *testing.T) {
	short := fleet.Shortage{Free: 20 << 20, Needed: 1 << 30}
	nearlyFull := fleet.Capacity{MemoryPercent: 96, NearlyFull: true}
	play(t, watched, []fixture{
		{"a disk", []edit{has("n2", fleet.Capacity{Disk: short})}, "DiskLow main n2"},
		{"a fork", []edit{has("n1", fleet.Capacity{Fork: short})}, "ForkMemoryLow main n1"},
		{"memory", []edit{has("n1", fleet.Capacity{MemoryPercent: 92}), has("n2", fleet.Capacity{MemoryPercent: 91})}, "MemoryHigh main"},
		{"nearly full", []edit{has("n1", nearlyFull), has("n2", nearlyFull)}, "MemoryHigh main; MemoryFull main n1"},
		{"full", []edit{has("n1", nearlyFull), server("n1", func(r *fleet.RedisReport) { r.Full = &fleet.FullMemory{} })},
			"MemoryFull main n1; MemoryHigh main"},
		{"a cache evicts", []edit{has("n1", fleet.Capacity{Evicting: true})}, ""},
		{"an outage hides no risk", []edit{has("n2", fleet.Capacity{Disk: short}), off("n1")}, "NoMaster main; DiskLow main n2"},
		{"nor does a drain", []edit{has("n2", fleet.Capacity{Disk: short}), drained("n2")}, "DiskLow main n2"},
		{"an outdated report", []edit{has("n3", fleet.Capacity{Disk: short}), off("n3")}, "NodeGone main n3"},
		{"a long reboot", []edit{drained("n3"), off("n3"), lastReported("n3", time.Hour-time.Second)}, ""},
		{"a drained node never returns", []edit{drained("n3"), off("n3"), lastReported("n3", time.Hour)}, "DrainedNodeGone main n3"},
		{"a first sync", []edit{linkDown("n2"), server("n2", func(r *fleet.RedisReport) { r.FirstSync = true })}, ""},
	})
}

func TestRisksAreWarningsThatFailNoCheck(t *testing.T) {
	state, short := watched(), fleet.Shortage{Free: 20 << 20, Needed: 1 << 30}
	has("n1", fleet.Capacity{Disk: short, Fork: short, MemoryPercent: 92, Evicting: true})(state)
	a := Group(state, at.Group)
	if !Verified(a) || a.State != fleet.GroupServing || !a.Evicting {
		t.Errorf("the group is %s, and evicting is %v: %s", a.State, a.Evicting, a.Reason)
	}
	for _, want := range []string{"n1 has 20 MiB of free disk space, but needs 1.0 GiB", "20 MiB of free memory", "92% of maxmemory on n1"} {
		if !strings.Contains(strings.Join(a.Warnings, "\n"), want) {
			t.Errorf("%q is missing in %q", want, a.Warnings)
		}
	}
}
