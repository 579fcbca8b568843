//go:build integration

package redis_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestReadDiskSeesOnlyFsyncs checks that a reading shows the server's own slow fsync, and not its slow command.
//
//suite:engines
func TestReadDiskSeesOnlyFsyncs(t *testing.T) {
	t.Parallel()
	const password, delay = "correct-horse-battery", 600 * time.Millisecond
	proc, addr := redistest.Serve(t, t.TempDir(), password, "appendonly yes", "appendfsync always")
	if strings.HasPrefix(proc.Info("redis_version"), "6.") {
		return // it cannot be part of a synchronous group
	}
	server := redis.Network{Timeout: redistest.Timeout}.Server(addr, password)
	defer server.Close()
	read := func() insync.DiskReading {
		r, err := server.ReadDisk(t.Context())
		errtest.Must(t, err)
		return r
	}
	errtest.Must(t, server.ConfigSet(t.Context(), insync.LatencyMonitor, insync.LatencyThreshold))
	proc.Do("EVAL", `local from = redis.call("TIME")[1] while redis.call("TIME")[1] - from < 2 do end return 1`, 0)
	before := read()
	if before.Longest != 0 || before.Threshold != 49*time.Millisecond || before.RunID == "" || before.Saving {
		t.Errorf("after a slow script: %+v", before)
	}
	pid, _ := strconv.Atoi(proc.Info("process_id"))
	redistest.SlowDisk(t, pid, delay)
	for range 2 { // strace may not have stopped the server before the first
		proc.Do("INCR", "key")
	}
	after := read()
	if after.Longest < delay || after.AOFSize == before.AOFSize || after.LongestAt.Before(before.At.Truncate(time.Second)) {
		t.Errorf("a slow fsync changed the reading from %+v to %+v", before, after)
	}
	proc.Do("CONFIG", "SET", "rdb-key-save-delay", 5_000_000)
	proc.Do("BGREWRITEAOF")
	if r := read(); !r.Saving {
		t.Errorf("during a rewrite: %+v", r)
	}
}
