package machinetest

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
)

// Main runs a package's tests and returns the exit status for TestMain. It fails if processes,
// mounts, namespaces or cgroups are left on the host.
func Main(m *testing.M) int { return machine.NothingLeft(m.Run, os.Stderr) }

// Context returns a test context that is also canceled after limit and on Ctrl-C, so that cleanup
// runs.
func Context(t testing.TB, limit time.Duration) context.Context {
	t.Helper()
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	t.Cleanup(stop)
	ctx, cancel := context.WithTimeout(ctx, limit)
	t.Cleanup(cancel)
	return ctx
}

// Eventually fails the test unless holds returns true within limit.
func Eventually(ctx context.Context, t testing.TB, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	if why := poll(ctx, limit, func() string {
		if holds() {
			return ""
		}
		return "it does not hold"
	}); why != "" {
		t.Fatalf("%s: not within %s: %s", what, limit, why)
	}
}

// pollPause is the polling interval. Each poll runs a command on a node.
const pollPause = 50 * time.Millisecond

// poll calls objection until it returns "" or limit expires, and returns the last result.
func poll(ctx context.Context, limit time.Duration, objection func() string) string {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	pause := time.NewTicker(pollPause)
	defer pause.Stop()
	for {
		why := objection()
		if why == "" {
			return ""
		}
		select {
		case <-ctx.Done():
			return why
		case <-pause.C:
		}
	}
}
