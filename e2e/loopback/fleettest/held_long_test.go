//go:build long

package fleettest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// forceFullSync makes a replica diverge from its master.
func forceFullSync(t *testing.T, f *Fleet, replica, master int) {
	t.Helper()
	cli(t, f, replica, redisPort, "REPLICAOF NO ONE", "SET diverged yes", fmt.Sprint("REPLICAOF ", f.Host(master), " ", redisPort))
}

// replaceDirectory moves the files into a new directory of the same name. A server that runs in the old one can
// create no file.
func replaceDirectory(t *testing.T, dir string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	err = errors.Join(err, os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700))
	for _, file := range files {
		err = errors.Join(err, os.Rename(filepath.Join(dir+".old", file.Name()), filepath.Join(dir, file.Name())))
	}
	errtest.Must(t, errors.Join(err, os.Remove(dir+".old")))
}

// forceStart waits until the rule holds the instance, and starts it as fence --force does.
func forceStart(t *testing.T, f *Fleet, node int, id fleet.InstanceID, rule string) {
	t.Helper()
	waittest.NoError(t, servingTimeout, func() error {
		o, err := boot.PlanOverride(t.Context(), boot.Options{Config: f.AgentConfig(node), Instance: id}, rule)
		if err == nil {
			errtest.Must(t, o.Apply(t.Context()))
		}
		return err
	})
}

// TestSyncLoopLong checks that a replica that cannot store its master's snapshot is stopped, and
// that status shows the engine's error.
func TestSyncLoopLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	master := f.master(t)
	replica := master%3 + 1
	cli(t, f, master, redisPort, "SET kept yes")
	replaceDirectory(t, instanceDir(f, replica, fleet.KindRedis))
	forceFullSync(t, f, replica, master)
	a := f.WaitFor(time.Minute, "the replica is stopped", func(a fleet.Assessment) bool {
		return slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return strings.Contains(c.Seen, "kept requesting full syncs") })
	})
	if !strings.Contains(a.Reason, "No such file or directory") {
		t.Errorf("status reports %q", a.Reason)
	}
	syncs := func() int64 {
		info, err := f.Redis(master).Observe(t.Context())
		errtest.Must(t, err)
		return info.FullSyncs
	}
	before := syncs()
	if time.Sleep(3 * time.Second); syncs() != before {
		t.Errorf("%d further full syncs after %d", syncs()-before, before)
	}
	forceStart(t, f, replica, redisID, converge.RuleSyncLoop)
	f.WaitServing(servingTimeout)
	if got := cli(t, f, replica, redisPort, "GET kept"); !strings.Contains(got, "yes") {
		t.Errorf("the replica has %q", got)
	}
}

// TestForcedStartLong checks that a group's last node serves its data after no-majority is
// overridden.
func TestForcedStartLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	master := f.master(t)
	cli(t, f, master, redisPort, "SET kept yes")
	for _, i := range []int{master%3 + 1, (master+1)%3 + 1} {
		stopAgent(t, f, i)
		signal(t, f, i, fleet.KindSentinel, syscall.SIGKILL)
		signal(t, f, i, fleet.KindRedis, syscall.SIGKILL)
	}
	signal(t, f, master, fleet.KindRedis, syscall.SIGKILL)
	forceStart(t, f, master, redisID, fence.RuleNoMajority)
	f.WaitFor(servingTimeout, "the master serves", func(fleet.Assessment) bool {
		got, _, _ := f.Redis(master).Get(t.Context(), "kept")
		return got == "yes"
	})
	f.StartAgent(master%3+1, nil)
	f.StartAgent((master+1)%3+1, nil)
	f.WaitServing(servingTimeout)
}
