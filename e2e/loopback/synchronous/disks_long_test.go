//go:build long

package synchronous

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestRollbackAgainstStalePositionLong rolls back the only disk whose position is well known. Pub/sub makes the lower bounds
// of the intact copies fall far behind it.
func TestRollbackAgainstStalePositionLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.create()
	r.planned("no-change", func() {})
	master, replicas := r.roles()
	intact, faulty := replicas[0], replicas[1]
	r.fault("rollback-without-agents", func() {
		errtest.Must(t, errors.Join(r.Agents[master].Stop(), r.Agents[intact].Stop()))
		errtest.Must(t, r.client().Publish(t.Context(), "news", strings.Repeat("x", 1<<20)).Err())
		time.Sleep(3 * time.Second) // for a sample on the faulty node
		config, saved := r.AgentConfig(faulty), filepath.Join(r.Dir, "saved")
		errtest.Must(t, r.Agents[faulty].Stop())
		errtest.Must(t, exec.Command("cp", "-a", config.DataDir, saved).Run())
		time.Sleep(3 * time.Second)
		r.load.waitProgress()
		r.PowerOff(1, 2, 3)
		errtest.Must(t, errors.Join(os.RemoveAll(config.DataDir), os.Rename(saved, config.DataDir)))
		r.powerOn(replicas...)
		r.waitAsksFor(master)
		r.powerOn(master)
		r.waitInSync(1, 2, 3)
	})
	if events := r.Run("events"); !strings.Contains(events, "redfleet restore NEW-GROUP --from") {
		t.Errorf("the intact copy that lost the election did not keep its files:\n%s", events)
	}
}

// TestLostDiskSetsConsulBackLong loses a member's disk together with the version of the record that removed the third server.
func TestLostDiskSetsConsulBackLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.spec["sentinel"] = shortTimeouts
	r.create()
	master, replicas := r.roles()
	stale, wiped, key := replicas[0], replicas[1], r.Keys.InSync("main")
	r.fault("disk-and-record-lost", func() {
		time.Sleep(2 * time.Second) // for a sample on the stale node
		r.PowerOff(stale)
		r.waitInSync(master, wiped)
		r.load.waitProgress()
		r.PowerOff(master, wiped)
		_, err := r.Client.Txn(t.Context(), consul.Delete(key))
		errtest.Must(t, errors.Join(err, os.RemoveAll(r.AgentConfig(wiped).DataDir)))
		r.powerOn(replicas...)
		r.waitAsksFor(master)
		r.powerOn(master)
		r.waitMaster(master)
	})
}

// waitAsksFor waits until the status has said to start only this node, for longer than an election takes.
func (r *rig) waitAsksFor(i int) {
	r.t.Helper()
	asks := func(a fleet.Assessment) bool {
		return a.InSync != nil && strings.Contains(a.InSync.Waiting+",", "start "+node(i)+",")
	}
	r.WaitFor(waitLimit, "the group waits for "+node(i), asks)
	time.Sleep(5 * time.Second)
	r.WaitFor(waitLimit, "the group still waits for "+node(i), asks)
}
