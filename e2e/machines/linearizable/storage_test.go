//go:build e2e

package linearizable

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	dualChannelSync, fullReplicas = "dual-channel-power-all", "full-replicas"
	maxMemory                     = 32 << 20
)

// storageKinds make a server, a disk or Consul hold less than it appears to.
func storageKinds() []kind {
	return []kind{
		{"agent-down-failover", 1, (*fault).failOverWithoutAgent},
		{"agent-down-rollback", 1, (*fault).rollBackWithoutAgent},
		{"whole-disk-wipe", 1, (*fault).wipeWholeDisk},
		{"whole-disk-stale-replica", 1, (*fault).wipeWholeDiskWithStaleReplica},
		{dualChannelSync, 1, (*fault).cutPowerAfterFullSyncs},
		{fullReplicas, 1, (*fault).crashWithFullReplicas},
	}
}

// editDisk runs a script on the host, with the directory of a node's disk as $1.
func (f *fault) editDisk(ctx context.Context, n *machine.Node, disk, script string, args ...string) {
	dir, err := n.DiskDir(disk)
	errtest.Must(f.t, err)
	runOnHost(ctx, f.t, script, append([]string{dir}, args...)...)
}

func runOnHost(ctx context.Context, t testing.TB, script string, args ...string) {
	out, err := exec.CommandContext(ctx, "sh", append([]string{"-euc", script, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s with %q: %v\n%s", script, args, err, out)
	}
}

func (f *fault) wipe(ctx context.Context, n *machine.Node, disk string) {
	f.editDisk(ctx, n, disk, `find "$1" -mindepth 1 -delete`)
}

func (f *fault) wipeInPowerCut(ctx context.Context) {
	f.cutPower(ctx, f.Nodes...)
	f.wipe(ctx, f.anyMember(), dataDir)
}

func (f *fault) rollBackInPowerCut(ctx context.Context) { f.cutPowerAndRollBack(ctx, f.anyMember()) }

// cutPowerAndRollBack turns all nodes off, and undoes the last seconds on one data disk.
func (f *fault) cutPowerAndRollBack(ctx context.Context, n *machine.Node) {
	saved := filepath.Join(f.t.TempDir(), "disk")
	errtest.Must(f.t, n.Freeze(ctx))
	f.editDisk(ctx, n, dataDir, `cp -a "$1" "$2"`, saved)
	errtest.Must(f.t, n.Thaw(ctx))
	f.keepWriting(ctx, 3*time.Second)
	f.cutPower(ctx, f.Nodes...)
	f.wipe(ctx, n, dataDir)
	f.editDisk(ctx, n, dataDir, `cp -aT "$2" "$1"; sync --file-system "$1"`, saved)
}

// keepWriting waits until the group serves, and then lets the clients run.
func (f *fault) keepWriting(ctx context.Context, duration time.Duration) {
	f.t.Helper()
	f.waitFor(ctx, "writes", f.serves(f.Nodes...))
	time.Sleep(duration)
}

// bootWithout starts all nodes but one, and gives them time to choose a master. They need not find one.
func (f *fault) bootWithout(ctx context.Context, late *machine.Node) {
	f.Each(f.t, f.Others(late), func(n *machine.Node) error { return n.Boot(ctx) })
	poll(ctx, 20*time.Second, func() bool {
		return f.queryConsul(ctx, f.Others(late)[0], "/v1/operator/raft/configuration", new(any))
	})
	f.details = append(f.details, fmt.Sprint("served_early=", poll(ctx, 12*time.Second, f.serves(f.Nodes...))))
}

// stopAgent stops an agent for many polls, so that all it has recorded is outdated. It starts again at boot.
func (f *fault) stopAgent(ctx context.Context, n *machine.Node) {
	machinetest.Run(ctx, f.t, n, "systemctl", "stop", agentUnit)
	f.keepWriting(ctx, 6*time.Second)
	f.sleepUpTo(10 * time.Second)
}

func (f *fault) failOverWithoutAgent(ctx context.Context) {
	n := f.anyMember()
	f.stopAgent(ctx, n)
	f.crash(ctx, f.master)
	f.allowElection(ctx)
	machinetest.Run(ctx, f.t, n, "systemctl", "start", agentUnit)
}

// rollBackWithoutAgent lets a rolled-back disk meet an intact one whose recorded position is even older.
func (f *fault) rollBackWithoutAgent(ctx context.Context) {
	f.stopAgent(ctx, f.replica)
	f.cutPowerAndRollBack(ctx, f.otherReplica)
	f.bootWithout(ctx, f.master)
}

// wipeWholeDisk also gives the node's Consul a new ID.
func (f *fault) wipeWholeDisk(ctx context.Context) {
	n := f.anyMember()
	f.details = append(f.details, "wiped="+n.Name)
	f.cutPower(ctx, f.Nodes...)
	f.wipe(ctx, n, dataDir)
	f.wipe(ctx, n, consulDir)
	errtest.Must(f.t, f.restorePower(ctx))
	f.syncConsulID(ctx, n)
}

// wipeWholeDiskWithStaleReplica rolls Consul back to when a stale replica was in the set. The empty Consul server keeps
// its ID, as with a configured node_id, and so elects the stale one.
func (f *fault) wipeWholeDiskWithStaleReplica(ctx context.Context) {
	f.cutPower(ctx, f.replica)
	f.waitServingWithout(ctx, f.replica)
	f.cutPower(ctx, f.Others(f.replica)...)
	f.wipe(ctx, f.otherReplica, dataDir)
	f.editDisk(ctx, f.otherReplica, consulDir, `find "$1" -mindepth 1 ! -name node-id -delete`)
	f.bootWithout(ctx, f.master)
}

// write sends a command that is safe to repeat, and is not part of any history.
func (f *fault) write(ctx context.Context, args ...any) {
	conn := f.connectClient(f.proxyNodes()[0], writerTimeout)
	defer conn.Close()
	waittest.NoError(f.t, recoveryLimit, func() error { return conn.Do(ctx, args...).Err() })
}

// cutPowerAfterFullSyncs makes the replicas start from files that must include the writes made during their syncs.
func (f *fault) cutPowerAfterFullSyncs(ctx context.Context) {
	f.write(ctx, "EVAL", `for i = 1, 1000 do redis.call("SET", "filler-" .. i, i) end return 0`, 0) // slows the syncs
	for _, n := range without(f.members, f.master) {
		f.crash(ctx, n)
		f.waitHealthy(ctx)
	}
	f.cutPower(ctx, f.Nodes...)
	f.bootWithout(ctx, f.master)
}

// crashWithFullReplicas takes both replicas over maxmemory, with clients that do not read their replies.
func (f *fault) crashWithFullReplicas(ctx context.Context) {
	const size = 8 << 10 // newer engines do not copy large values into a reply
	f.write(ctx, "SETRANGE", "big", size, "x")
	for _, n := range without(f.members, f.master) {
		conn, err := f.Lab.Dial(ctx, "tcp", fmt.Sprintf("%s:%d", n.Address, machinetest.RedisPort))
		errtest.Must(f.t, err)
		defer conn.Close()
		_, err = fmt.Fprintf(conn, "AUTH %s\r\nMGET%s\r\n", f.password, strings.Repeat(" big", maxMemory*3/2/size))
		errtest.Must(f.t, err)
	}
	f.keepWriting(ctx, time.Second)
	f.crash(ctx, f.master)
}
