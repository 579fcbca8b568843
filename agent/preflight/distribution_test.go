package preflight

import (
	"testing"

	"github.com/redfleet/redfleet/agent/distro"
)

// TestUnusedDistributionUnit checks that a unit that the agent failed to mask blocks an instance that needs its port.
// Otherwise the agent would never try again.
func TestUnusedDistributionUnit(t *testing.T) {
	for name, tt := range map[string]struct {
		agent bool
		port  int
		want  Status
	}{
		"before the agent has tried": {false, 6379, OK},
		"after the agent has tried":  {true, 6379, Error},
		"on another port":            {true, 7000, OK},
	} {
		t.Run(name, func(t *testing.T) {
			unit := distro.Finding{Unit: "redis-server.service", Ports: []int{tt.port}, Verdict: distro.TakeOut}
			in := &Input{Root: machine(t, map[string]string{"/run/systemd/system/": ""}), Plan: server(), Unattended: tt.agent,
				distro: distroFact{findings: []distro.Finding{unit}}}
			if got := runOne(t.Context(), t, "distribution", in); got.Status != tt.want {
				t.Errorf("got %+v, want %s", got, tt.want)
			}
		})
	}
}
