//go:build e2e

package linearizable

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// kind is a kind of fault. Its function injects it, waits for writes if the group must survive it, and then ends it.
type kind struct {
	name string
	// weight is how often it occurs in each round. Reboots of several nodes take the longest.
	weight int
	inject func(*fault, context.Context)
}

// basicKinds are short, and run on any fleet.
func basicKinds() []kind {
	onMaster := func(inject func(*fault, context.Context, *machine.Node)) func(*fault, context.Context) {
		return func(f *fault, ctx context.Context) { inject(f, ctx, f.master) }
	}
	onReplica := func(inject func(*fault, context.Context, *machine.Node)) func(*fault, context.Context) {
		return func(f *fault, ctx context.Context) { inject(f, ctx, f.replica) }
	}
	return []kind{
		{"crash-master", 6, onMaster((*fault).crash)},
		{"crash-replica", 3, onReplica((*fault).crash)},
		{"crash-all", 2, func(f *fault, ctx context.Context) { f.kill(ctx, machinetest.RedisUnit(), f.members...) }},
		{"crash-agents", 1, func(f *fault, ctx context.Context) { f.kill(ctx, agentUnit, f.Nodes...) }},
		{"crash-agents-in-failover", 2, (*fault).crashAgentsInFailover},
		{"crash-proxy", 2, func(f *fault, ctx context.Context) { f.kill(ctx, proxyUnit, f.proxyNodes()[f.random.IntN(2)]) }},
		{"power-master", 3, onMaster((*fault).powerCycle)},
		{"power-replica", 2, onReplica((*fault).powerCycle)},
		{"power-two", 1, func(f *fault, ctx context.Context) { f.cutPower(ctx, f.Others(f.anyMember())...) }},
		{"power-all", 1, func(f *fault, ctx context.Context) { f.cutPower(ctx, f.Nodes...) }},
		{"power-all-wipe", 1, (*fault).wipeInPowerCut},
		{"power-all-rollback", 1, (*fault).rollBackInPowerCut},
		{"freeze-master", 3, onMaster((*fault).freeze)},
		{"freeze-replica", 2, onReplica((*fault).freeze)},
		{"freeze-master-process", 3, (*fault).freezeMasterProcess},
		{"partition-master", 3, onMaster((*fault).partition)},
		{"partition-replica", 1, onReplica((*fault).partition)},
		{"partition-briefly", 2, (*fault).partitionBriefly},
		{"one-way-master", 3, onMaster((*fault).partitionOneWay)},
		{"one-way-replica", 1, onReplica((*fault).partitionOneWay)},
		{"one-way-link", 1, (*fault).blockLink},
		{"stale-replica", 1, (*fault).returnStaleReplica},
		{"stale-replica-wipe", 1, (*fault).returnStaleAndEmptyReplicas},
		{"lagging-replica", 1, (*fault).leaveLaggingReplica},
		{"switchover", 1, (*fault).switchOver},
		{"restart-master", 2, onMaster((*fault).restart)},
		{"restart-replica", 1, onReplica((*fault).restart)},
	}
}

const stallMaster, stallAndLoseMaster = "stall-master", "stall-power-master"

// busyKinds need a fleet without lost_after.
func busyKinds() []kind {
	return []kind{{stallMaster, 1, (*fault).stallMasterBriefly}, {stallAndLoseMaster, 1, (*fault).loseBusyMaster}}
}

// fault is one occurrence of a kind. The roles are those from before it.
type fault struct {
	*site
	roles
	replica, otherReplica *machine.Node
	random                *rand.Rand
	// label is the fault's row in the table of pauses, which are measured from began.
	label string
	began time.Time
	// details are printed with the result.
	details []string
}

func (f *fault) anyMember() *machine.Node { return f.members[f.random.IntN(len(f.members))] }

func (f *fault) sleepUpTo(limit time.Duration) {
	time.Sleep(time.Duration(f.random.Int64N(int64(limit))))
}

// survive waits for writes while a whole node is unavailable.
func (f *fault) survive(ctx context.Context, lost *machine.Node) {
	f.t.Helper()
	if lost == f.consulLeader {
		f.label += "+consul-leader"
	}
	f.waitServingWithout(ctx, lost)
}

// signal signals the main process of a unit, once it has one.
func (f *fault) signal(ctx context.Context, signal, unit string, nodes ...*machine.Node) {
	f.Each(f.t, nodes, func(n *machine.Node) error {
		return waittest.Poll(ctx, recoveryLimit, func() error {
			return machinetest.Try(ctx, n, "systemctl", "kill", "--kill-who=main", "--signal="+signal, unit)
		})
	})
}

// kill kills a unit's process, which systemd then restarts.
func (f *fault) kill(ctx context.Context, unit string, nodes ...*machine.Node) {
	f.signal(ctx, "KILL", unit, nodes...)
	if unit == agentUnit { // the group looks healthy without agents, so the next fault would begin too early
		for _, n := range nodes {
			f.waitFor(ctx, "the agent on "+n.Name, func() bool { return machinetest.Systemctl(ctx, n, "is-active", unit) == "active" })
		}
	}
}

func (f *fault) crash(ctx context.Context, n *machine.Node) { f.kill(ctx, machinetest.RedisUnit(), n) }

func (f *fault) crashAgentsInFailover(ctx context.Context) {
	f.crash(ctx, f.master)
	f.sleepUpTo(200 * time.Millisecond)
	f.kill(ctx, agentUnit, f.Others(f.anyMember())...)
}

func (f *fault) restart(ctx context.Context, n *machine.Node) {
	machinetest.Run(ctx, f.t, n, "systemctl", "restart", machinetest.RedisUnit())
}

func (f *fault) switchOver(ctx context.Context) {
	f.WaitServing(ctx, f.t) // the command refuses a group that is not yet reported as healthy
	f.began = time.Now()
	f.MustRedfleet(ctx, f.t, f.master, "failover", machinetest.GroupName, "--yes")
}

// cutPower turns nodes off until the end of the fault.
func (f *fault) cutPower(ctx context.Context, nodes ...*machine.Node) {
	f.Each(f.t, nodes, func(n *machine.Node) error { return n.CutPower(ctx) })
	f.disconnect(nodes...)
}

func (f *fault) powerCycle(ctx context.Context, n *machine.Node) {
	f.cutPower(ctx, n)
	f.survive(ctx, n)
}

func (f *fault) freeze(ctx context.Context, n *machine.Node) {
	if n == f.master {
		f.labelLostAfter()
	}
	errtest.Must(f.t, n.Freeze(ctx))
	defer func() { errtest.Must(f.t, n.Thaw(ctx)) }()
	f.survive(ctx, n)
}

func (f *fault) freezeMasterProcess(ctx context.Context) {
	f.labelLostAfter()
	f.signal(ctx, "STOP", machinetest.RedisUnit(), f.master)
	f.waitServingWithout(ctx, f.master) // its agent then kills it, or the group would not become healthy
}

// labelLostAfter gives a fault separate rows for an explicit lost_after and for the default.
func (f *fault) labelLostAfter() {
	if f.lostAfter != "" {
		f.label += "+lost-after"
	}
}

// stall stops the master's process for as long as a slow command takes.
func (f *fault) stall(ctx context.Context) {
	f.signal(ctx, "STOP", machinetest.RedisUnit(), f.master)
	time.Sleep(3 * time.Second)
}

func (f *fault) stallMasterBriefly(ctx context.Context) {
	f.stall(ctx)
	f.signal(ctx, "CONT", machinetest.RedisUnit(), f.master)
	if now := f.waitHealthy(ctx).master; now != f.master {
		f.t.Errorf("%s replaced the busy master %s", now.Name, f.master.Name)
	}
}

// loseBusyMaster measures the pause from the power cut, after which the group should not wait for the master.
func (f *fault) loseBusyMaster(ctx context.Context) {
	f.stall(ctx)
	f.began = time.Now()
	f.powerCycle(ctx, f.master)
}

// block drops packets between a node and the others. Clients still reach all proxies.
func (f *fault) block(ctx context.Context, n *machine.Node, outgoing, incoming bool) {
	for _, other := range f.Others(n) {
		if outgoing {
			errtest.Must(f.t, f.Lab.BlockOneWay(ctx, n, other))
		}
		if incoming {
			errtest.Must(f.t, f.Lab.BlockOneWay(ctx, other, n))
		}
	}
}

func (f *fault) isolate(ctx context.Context, n *machine.Node) { f.block(ctx, n, true, true) }

func (f *fault) heal(ctx context.Context, n *machine.Node) { errtest.Must(f.t, n.Heal(ctx)) }

func (f *fault) partition(ctx context.Context, n *machine.Node) {
	f.isolate(ctx, n)
	defer f.heal(ctx, n)
	f.survive(ctx, n)
}

// partitionBriefly brings the master back at about the time of the failover.
func (f *fault) partitionBriefly(ctx context.Context) {
	f.isolate(ctx, f.master)
	defer f.heal(ctx, f.master)
	time.Sleep(600 * time.Millisecond)
	f.sleepUpTo(700 * time.Millisecond)
}

func (f *fault) partitionOneWay(ctx context.Context, n *machine.Node) {
	outgoing := f.random.IntN(2) == 0
	f.block(ctx, n, outgoing, !outgoing)
	defer f.heal(ctx, n)
	f.survive(ctx, n)
}

// blockLink drops one replica's packets to the master. The other replica reaches both.
func (f *fault) blockLink(ctx context.Context) {
	errtest.Must(f.t, f.Lab.BlockOneWay(ctx, f.replica, f.master))
	defer f.heal(ctx, f.replica)
	f.waitFor(ctx, "writes without the link from "+f.replica.Name, f.serves(f.Nodes...))
}

// cutPowerWithStaleReplica lets the group confirm writes without a replica, which returns when the nodes have lost power.
func (f *fault) cutPowerWithStaleReplica(ctx context.Context, nodes ...*machine.Node) {
	f.isolate(ctx, f.replica)
	defer f.heal(ctx, f.replica)
	f.waitServingWithout(ctx, f.replica)
	f.cutPower(ctx, nodes...)
}

func (f *fault) returnStaleReplica(ctx context.Context) {
	f.cutPowerWithStaleReplica(ctx, f.master)
	f.waitServingWithout(ctx, f.master)
}

// returnStaleAndEmptyReplicas leaves a majority that lacks confirmed writes, and so must wait for the master.
func (f *fault) returnStaleAndEmptyReplicas(ctx context.Context) {
	f.cutPowerWithStaleReplica(ctx, f.master, f.otherReplica)
	f.wipe(ctx, f.otherReplica, dataDir)
	errtest.Must(f.t, f.otherReplica.Boot(ctx))
	f.allowElection(ctx)
}

// leaveLaggingReplica leaves only one process running: a member of the set that has not received the latest writes.
func (f *fault) leaveLaggingReplica(ctx context.Context) {
	errtest.Must(f.t, f.Lab.BlockOneWay(ctx, f.master, f.replica))
	defer f.heal(ctx, f.replica)
	time.Sleep(300 * time.Millisecond)
	f.crash(ctx, f.otherReplica)
	f.cutPower(ctx, f.master)
	f.allowElection(ctx)
}

// allowElection gives the replicas time to choose a master after otherReplica has restarted. They need not find one.
func (f *fault) allowElection(ctx context.Context) {
	poll(ctx, 10*time.Second, func() bool {
		server := f.server(ctx, f.otherReplica)
		return server.RunID != "" && server.Note.RunID == server.RunID
	})
	poll(ctx, 2*time.Second, f.serves(f.Nodes...))
}
