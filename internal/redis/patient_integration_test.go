//go:build integration

package redis_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// The child of a save inherits the connection, and its kernel keeps acknowledging it.
func TestPatientTellsBusyFromCrashed(t *testing.T) {
	t.Parallel()
	server, addr := redistest.Serve(t, t.TempDir(), "", "rdb-key-save-delay 100000000", `save ""`)
	pid, err := strconv.Atoi(server.Info("process_id"))
	errtest.Must(t, err)
	client := redis.Network{}.Patient(addr, "")
	defer client.Close()
	_, _ = client.InSync(t.Context()) // connects
	server.Do("SET", "key", 1)
	server.Do("BGSAVE")
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	errtest.Must(t, err)
	child, err := strconv.Atoi(strings.TrimSpace(string(children)))
	errtest.Must(t, err)
	defer syscall.Kill(child, syscall.SIGKILL)

	errtest.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	ended := make(chan error, 1)
	go func() { _, err := client.InSync(t.Context()); ended <- err }()
	time.Sleep(3 * time.Second) // several keepalive probes
	if len(ended) > 0 || !client.Reachable() {
		t.Error("a stopped server does not count as busy")
	}
	errtest.Must(t, syscall.Kill(pid, syscall.SIGKILL))
	waittest.For(t, 30*time.Second, "the crash is noticed", func() bool { return len(ended) > 0 && !client.Reachable() })
}
