//go:build e2e

package units

import (
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/process/supervisortest"
	"github.com/redfleet/redfleet/systemd"
)

// plainUnit replaces the shipped template for the conformance suite, whose shell scripts do not
// notify systemd and must not be restarted.
const plainUnit = `[Service]
Type=exec
ExecStart=/bin/false
UMask=0077
TimeoutStopSec=1min
`

// restartedUnit has the shipped restart policy and a fake fence that blocks while a file exists.
const restartedUnit = `[Unit]
StartLimitIntervalSec=0
[Service]
Type=exec
ExecStartPre=/bin/sh -c 'while [ -e /run/hold-%i ]; do sleep 0.05; done'
ExecStart=/bin/false
Restart=always
RestartSec=1s
TimeoutStartSec=infinity
[Install]
WantedBy=multi-user.target
`

// TestSupervisor runs the supervisor conformance suite and the systemd-specific cases by executing
// this test binary as root on lab hosts.
func TestSupervisor(t *testing.T) {
	if machinetest.Inside() {
		t.Run("conformance", conformance)
		t.Run("restarts", restarts)
		t.Run("fence", fenceHolds)
		t.Run("reloads", reloads)
		t.Run("reconnect", reconnect)
		t.Run("unreachable", unreachable)
		return
	}
	t.Parallel()
	for _, suite := range []string{"bookworm", "trixie"} {
		t.Run(suite, func(t *testing.T) {
			t.Parallel()
			ctx := machinetest.Context(t, 6*time.Minute)
			files := map[string]string{
				"/etc/systemd/system/redfleet-redis@.service":    plainUnit,
				"/etc/systemd/system/redfleet-sentinel@.service": restartedUnit,
			}
			n := machinetest.New(ctx, t, machinetest.Options{Nodes: 1, Suite: suite, NoConsul: true,
				Create: func(_ string, o *machine.CreateOptions) { o.Files = files }}).Nodes[0]
			out := machinetest.RunInside(ctx, t, n, "^TestSupervisor$")
			if passed := strings.Count(out, "--- PASS: TestSupervisor/"); passed < 6+17 {
				t.Errorf("only %d cases passed:\n%s", passed, out)
			}
		})
	}
}

func newSupervisor() *systemd.Supervisor {
	return systemd.New(systemd.Options{Log: logrus.New()})
}

func conformance(t *testing.T) {
	supervisortest.Run(t, supervisortest.Options{
		New: func(*testing.T) func() supervisortest.Supervisor {
			return func() supervisortest.Supervisor { return newSupervisor() }
		},
		StillRunning: systemd.ErrStillRunning,
		NoProgram:    systemd.ErrNoProgram,
	})
}
