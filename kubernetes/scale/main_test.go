//go:build e2e

// Package scale tests the operator with up to 200 resources on a real API server, and the chart's alerts. It needs
// root, `.ci/install kubernetes`, and the operator that `make image` builds.
package scale

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// timeout limits every wait. It is far above the goals, so that a slow host does not fail a test.
const timeout = 3 * time.Minute

// isolate makes the addresses of Services (198.18.0.0/16) and pods (198.19.0.0/16) local, and keeps files in memory.
const isolate = `ip link set lo up && ip address add 198.18.0.0/15 dev lo && mount -t tmpfs tmpfs /dev/shm &&
	TMPDIR=/dev/shm exec "$@"`

// TestMain runs the tests as the first process of new namespaces. The network has no route out, and all processes and
// files disappear with the tests.
func TestMain(m *testing.M) {
	if os.Getppid() == 0 && os.Getpid() == 1 {
		os.Exit(m.Run())
	}
	unshare := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", isolate, "sh"}
	cmd := exec.CommandContext(context.Background(), "unshare", append(unshare, os.Args...)...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// await calls try until it succeeds.
func await(ctx context.Context, interval time.Duration, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return waittest.Every(ctx, interval, try)
}

// newLog returns a file whose end is shown if the test fails.
func newLog(t *testing.T, name string) *os.File {
	log, err := os.Create(filepath.Join(t.TempDir(), name))
	errtest.Must(t, err)
	t.Cleanup(func() {
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the log of %s ends with:\n%s", name, text[max(0, len(text)-2000):])
		}
		_ = log.Close()
	})
	return log
}

// start runs a daemon until the test ends, and returns its process ID. It calls abort if the daemon exits earlier.
func start(t *testing.T, abort func(), binary string, args ...string) int {
	// The models stand for other machines. With an equal share of the CPU, their servers miss the agents' timeouts while
	// the daemons are busy. With a much lower one, the daemons would miss theirs.
	cmd := exec.CommandContext(t.Context(), "nice", append([]string{"-n", "5", binary}, args...)...)
	log := newLog(t, filepath.Base(binary))
	cmd.Stdout, cmd.Stderr = log, log
	errtest.Must(t, cmd.Start())
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if err := cmd.Wait(); t.Context().Err() == nil {
			t.Errorf("%s exited: %v", binary, err)
			abort()
		}
	})
	t.Cleanup(waiting.Wait)
	return cmd.Process.Pid
}

func run(t *testing.T, binary string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}

// helm runs a helm command on the chart.
func helm(t *testing.T, command string, flags ...string) []byte {
	t.Helper()
	args := []string{command, "redfleet", "../chart", "--namespace=redfleet", "--set=image=redfleet"}
	return run(t, filepath.Join(kube.Binaries(), "helm"), append(args, flags...)...)
}
