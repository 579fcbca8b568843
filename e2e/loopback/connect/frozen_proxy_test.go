//go:build long

package connect

import (
	"slices"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/admin"
	labs "github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestVerifyNoticesAFrozenProxyLong stops one of three proxies, whose last report still says that it serves the group.
//
//suite:ci
func TestVerifyNoticesAFrozenProxyLong(t *testing.T) {
	t.Parallel()
	l := startLab(t, "--proxy")
	l.Run("verify", "--wait")
	var status struct{ Processes []labs.Process }
	l.JSON(&status, "lab", "status")
	at := slices.IndexFunc(status.Processes, func(p labs.Process) bool { return p.Node == "n2" && p.Part == "proxy" })
	if at < 0 || status.Processes[at].PID <= 0 {
		t.Fatalf("n2 has no running proxy: %+v", status.Processes)
	}
	pid := status.Processes[at].PID

	errtest.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	once, waiting := l.Try("verify"), l.Try("verify", "--wait", "--timeout", "1s")
	errtest.Must(t, syscall.Kill(pid, syscall.SIGCONT))
	for _, r := range []fleettest.Result{once, waiting} {
		if r.Code != int(admin.ExitCheckFailed) || !r.Contains("n2 accepts connections at") {
			t.Errorf("verify did not report the frozen proxy: %s", r)
		}
	}
	l.Run("verify", "--wait")
}
