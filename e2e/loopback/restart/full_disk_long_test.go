//go:build long

package restart

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const repairEvent = "rewriting the AOF after a disk error"

// onEachEngine runs test with the host's engine, and with the others if REDFLEET_FULL is set.
func onEachEngine(t *testing.T, test func(t *testing.T, engines ...string)) {
	t.Run("installed", func(t *testing.T) { test(t) })
	if fleettest.Full() {
		for _, name := range []string{"redis-6.2.6", "redis-7.2.11", "redis-8.8.0", "valkey-9.1.0"} {
			t.Run(name, func(t *testing.T) { test(t, name) })
		}
	}
}

// inOwnMounts reports whether the test has a private mount namespace. If not, it runs the test again in one.
func inOwnMounts(t *testing.T) bool {
	const inside = "REDFLEET_TEST_OWN_MOUNTS"
	if os.Getenv(inside) != "" {
		return true
	}
	args := []string{"--mount", os.Args[0], "-test.v", "-test.run=^" + t.Name() + "$"}
	if os.Getuid() != 0 {
		args = append([]string{"--map-current-user", "--keep-caps"}, args...)
	}
	self := exec.Command("unshare", args...)
	self.Env = append(os.Environ(), inside+"=1")
	out, err := self.CombinedOutput()
	t.Logf("%s", out)
	errtest.Must(t, err)
	return false
}

// newRigOnSmallDisk starts a single server, whose files are the only copy of its data, on a file system of 64 MiB.
func newRigOnSmallDisk(t *testing.T, engines ...string) *rig {
	r := &rig{Rig: fleettest.NewRig(t), t: t}
	disk := r.AgentConfig(1).DataDir
	errtest.Must(t, os.MkdirAll(disk, 0o755))
	errtest.Must(t, syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=64m,mode=0755"))
	r.StartCoordinator(1, nil)
	r.StartAgents(1, engines...)
	engine := strconv.Quote(enginetest.Installed(t).Name)
	if len(engines) > 0 {
		name, version, _ := strings.Cut(engines[0], "-")
		engine = fmt.Sprintf("{ name = %q, version = %q }", name, version)
	}
	spec := r.WriteSpec("[[group]]\nname = \"main\"\ntopology = \"replication\"\nengine = %s\nnodes = [\"n1\"]", engine)
	r.Run("apply", spec, "--yes", "--wait", "--timeout", "3m")
	r.master = fleet.Addr{Host: r.Host(1), Port: fleet.DefaultPort}
	return r
}

// unmount stops the server and removes its disk. It needs the test's context, so it cannot be a cleanup function.
func (r *rig) unmount() {
	r.PowerOff(1)
	errtest.Must(r.t, syscall.Unmount(r.AgentConfig(1).DataDir, syscall.MNT_DETACH))
}

// fillDisk fills the disk until the server fails in the middle of a write, and returns the file that takes the space.
func (r *rig) fillDisk() string {
	r.do(r.master, "BGREWRITEAOF") // the engine opens the files of a rewrite without O_APPEND
	r.waitInfo(r.master, "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0")
	for i := range keys {
		r.do(r.master, "SET", fmt.Sprint("{b}", i), strings.Repeat(rand.Text(), 400))
	}
	filler := filepath.Join(r.AgentConfig(1).DataDir, "filler")
	if err := os.WriteFile(filler, make([]byte, 64<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		r.t.Fatalf("filling the disk: %v", err)
	}
	waittest.For(r.t, limit, "the server refuses writes", func() bool {
		_, err := r.try(r.master, "SET", "large", strings.Repeat("x", 20_000))
		return err != nil && strings.HasPrefix(err.Error(), "MISCONF")
	})
	return filler
}

func (r *rig) waitEvent(text string) {
	r.t.Helper()
	waittest.For(r.t, limit, "the events mention: "+text, func() bool {
		return strings.Contains(strings.Join(strings.Fields(r.Run("events")), " "), text)
	})
}

// checkRepair waits for the agent's rewrite, kills the server, and checks that it loads every write.
func (r *rig) checkRepair() {
	r.waitEvent(repairEvent)
	r.waitInfo(r.master, "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0", "aof_last_bgrewrite_status:ok")
	r.do(r.master, "SET", counter, "last")
	r.waitInfo(r.master, "aof_buffer_length:0")
	want := r.do(r.master, "DBSIZE")
	r.PowerOff(1)
	r.Agents[1] = r.StartAgent(1, nil)
	waittest.NoError(r.t, limit, func() error {
		got, err := r.try(r.master, "DBSIZE")
		last, _ := r.try(r.master, "GET", counter)
		return errors.Join(err, fleettest.Expect(got == want && last == "last", "it has %s of %s keys", got, want))
	})
}

// TestAOFIsRewrittenAfterAFullDiskLong first frees too little space for the rewrite, which must then wait.
//
//suite:ci
func TestAOFIsRewrittenAfterAFullDiskLong(t *testing.T) {
	t.Parallel()
	if !inOwnMounts(t) {
		return
	}
	onEachEngine(t, func(t *testing.T, engines ...string) {
		r := newRigOnSmallDisk(t, engines...)
		defer r.unmount()
		filler := r.fillDisk()
		errtest.Must(t, os.Truncate(filler, errtest.Value(os.Stat(filler)).Size()-(1<<20)))
		r.waitEvent("the rewrite starts when the disk has")
		r.do(r.master, "SET", "accepted", "meanwhile")
		errtest.Must(t, os.Remove(filler))
		r.checkRepair()
	})
}

func TestAOFIsRewrittenAfterAnUnseenFullDiskLong(t *testing.T) {
	t.Parallel()
	if !inOwnMounts(t) {
		return
	}
	onEachEngine(t, func(t *testing.T, engines ...string) {
		r := newRigOnSmallDisk(t, engines...)
		defer r.unmount()
		errtest.Must(t, r.Agents[1].Stop())
		errtest.Must(t, os.Remove(r.fillDisk()))
		r.waitInfo(r.master, "aof_last_write_status:ok")
		r.Agents[1] = r.StartAgent(1, nil)
		r.checkRepair()
	})
}

// TestFalseDiskErrorCostsOneRewriteLong has a script return the error of a full disk, again and again.
func TestFalseDiskErrorCostsOneRewriteLong(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, engines ...string) {
		const started = "Background append only file rewriting started"
		level := "synchronous"
		if slices.Contains(engines, "redis-6.2.6") { // it does not support that level
			level = "fast"
		}
		r := newRig(t, fmt.Sprintf("durability = %q\n", level), engines...)
		for _, addr := range r.servers() {
			r.waitInfo(addr, "aof_enabled:1", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0")
		}
		r.Run("verify", "--wait")
		rewrites, syncs := r.logged(started), r.fullSyncs()
		alarm := func() {
			_, _ = r.try(r.master, "EVAL", "return redis.error_reply('MISCONF from a script')", 0)
			r.do(r.master, "INCR", counter)
		}
		alarm()
		r.waitEvent(repairEvent)
		for range 40 {
			alarm()
			time.Sleep(100 * time.Millisecond)
		}
		r.waitEqual()
		rewrites, syncs = r.logged(started)-rewrites, r.fullSyncs()-syncs
		if master := r.Shards("main")[0].Master; master != r.master || rewrites != 1 || syncs > 0 {
			t.Errorf("%d rewrites and %d full syncs; the master was %s and is %s", rewrites, syncs, r.master, master)
		}
	})
}
