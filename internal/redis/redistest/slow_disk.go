package redistest

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// SlowDisk delays each fsync of a server's main thread, until restore is called or the test ends. It needs strace.
func SlowDisk(t testing.TB, pid int, delay time.Duration) (restore func()) {
	t.Helper()
	return delayCalls(t, pid, "fdatasync", delay)
}

// SlowFork is like SlowDisk for each fork.
func SlowFork(t testing.TB, pid int, delay time.Duration) (restore func()) {
	t.Helper()
	return delayCalls(t, pid, "clone", delay)
}

func delayCalls(t testing.TB, pid int, call string, delay time.Duration) (restore func()) {
	t.Helper()
	cmd := exec.Command("strace", "-qq", "-o", os.DevNull, "-e", "trace="+call,
		"-e", fmt.Sprintf("inject=%s:delay_enter=%d", call, delay.Microseconds()), "-p", strconv.Itoa(pid))
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	restore = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	t.Cleanup(restore)
	waittest.For(t, Timeout, "strace attaches", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		return strings.Contains(string(status), fmt.Sprintf("TracerPid:\t%d\n", cmd.Process.Pid))
	})
	return restore
}
