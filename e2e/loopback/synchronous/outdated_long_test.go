//go:build long

package synchronous

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const outdatedServer = "redis-main-6379"

// TestLateVolumesLong starts every node from an old directory that lies beneath its mount point. The volumes then arrive
// while the servers run, the last two only after those have synced into their old directories.
//
//suite:ci
func TestLateVolumesLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.startFromOldCopies()
	r.waitOutdated()
	for i := 1; i <= 3; i++ {
		errtest.Must(t, r.Agents[i].Stop())
	}
	r.powerOn(1, 2, 3)
	r.waitOutdated()
	r.mount(3)
	r.waitMaster(3)
	r.WaitServing(waitLimit)
	r.mount(1)
	r.mount(2)
	for i := 1; i <= 2; i++ {
		r.WaitState(node(i)+" restarts", func(fleet.State) bool { return r.usesItsDirectory(i) })
	}
	r.planned("volumes-mounted", func() {})
}

func TestContinueFromAnOutdatedCopyLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.startFromOldCopies()
	best := r.waitOutdated()
	plan := func(i int) (boot.Override, error) {
		return boot.PlanOverride(t.Context(), boot.Options{Config: r.AgentConfig(i), Instance: outdatedServer}, fence.RuleAwaitNewest)
	}
	if _, err := plan(best%3 + 1); err == nil {
		t.Error("the command is accepted on a node that the status does not name")
	}
	override, err := plan(best)
	errtest.Must(t, err)
	errtest.Must(t, override.Apply(t.Context()))
	r.waitMaster(best)
	r.acknowledged = nil
	r.planned("continued", func() {})
	if _, err := plan(best); err == nil {
		t.Error("the command is accepted while the group serves")
	}
}

func (r *rig) serverDir(i int) string { return filepath.Join(r.AgentConfig(i).DataDir, outdatedServer) }

func (r *rig) volume(i int) string { return filepath.Join(r.Dir, "volume-"+node(i)) }

// startFromOldCopies creates the group, and starts it from the directories that it had before an ordinary power failure.
func (r *rig) startFromOldCopies() {
	r.create()
	r.planned("first-writes", func() {})
	r.PowerOff(1, 2, 3)
	for i := 1; i <= 3; i++ {
		errtest.Must(r.t, exec.Command("cp", "-a", r.serverDir(i), r.volume(i)+".old").Run())
	}
	term := r.term()
	r.powerOn(1, 2, 3)
	r.WaitFor(waitLimit, "a new term", func(a fleet.Assessment) bool { return a.InSync != nil && a.InSync.Term > term })
	r.planned("later-writes", func() {})
	r.PowerOff(1, 2, 3)
	for i := 1; i <= 3; i++ {
		errtest.Must(r.t, errors.Join(os.Rename(r.serverDir(i), r.volume(i)), os.Rename(r.volume(i)+".old", r.serverDir(i))))
	}
	r.powerOn(1, 2, 3)
}

func (r *rig) term() uint64 {
	return r.WaitFor(waitLimit, "the in-sync set is known", func(a fleet.Assessment) bool { return a.InSync != nil }).InSync.Term
}

// waitOutdated waits until the status has named the command for longer than an election takes, and returns its node.
func (r *rig) waitOutdated() int {
	r.t.Helper()
	advice := regexp.MustCompile(`mount the right data volumes\. To continue from n(\d), run this there: redfleet fence ` +
		outdatedServer + ` --force await-newest\. That discards all writes that were confirmed after`)
	advises := func(a fleet.Assessment) bool { return advice.MatchString(a.Reason) }
	r.WaitFor(waitLimit, "the status names the command", advises)
	time.Sleep(3 * time.Second)
	reason := r.WaitFor(waitLimit, "the group still waits", advises).Reason
	r.t.Log(reason)
	i, _ := strconv.Atoi(advice.FindStringSubmatch(reason)[1])
	return i
}

// mount covers the directory of a running server with its volume.
func (r *rig) mount(i int) {
	errtest.Must(r.t, errors.Join(os.Rename(r.serverDir(i), r.volume(i)+".hidden"), os.Rename(r.volume(i), r.serverDir(i))))
}

// usesItsDirectory reports whether a server runs, and not in a covered directory.
func (r *rig) usesItsDirectory(i int) bool {
	dir, _ := r.direct(i, fleet.DefaultPort).ConfigGet(r.t.Context(), "dir").Result()
	return filepath.Base(dir["dir"]) == outdatedServer
}
