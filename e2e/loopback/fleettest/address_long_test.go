//go:build long

package fleettest

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// addressChange is a three-node group whose addresses change.
type addressChange struct {
	*interruptedRun
	t *testing.T
	// at maps each node to its address number for Fleet.Host.
	at sync.Map
	// master, one and other are the nodes by their roles.
	master, one, other int
	// epoch is the sentinels' configuration epoch.
	epoch uint64
}

func newAddressChange(t *testing.T, edit func(*fleet.GroupSpec)) *addressChange {
	f := newFleet(t)
	f.LeaseTTL = shortLeaseTTL
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, edit)})
	r := &addressChange{interruptedRun: newInterruptedRun(f, nil), t: t}
	r.coordinator(1)
	for i := 1; i <= 3; i++ {
		r.startNode(i, i)
	}
	r.roles(f.WaitServing(servingTimeout))
	fill(t, f.Redis(r.master), "before")
	waitKeyCount(t, f, manyKeys)
	return r
}

func (r *addressChange) roles(a fleet.Assessment) {
	r.master = nodeNumber(r.t, a.Master.Node)
	r.one, r.other, r.epoch = others(r.master)[0], others(r.master)[1], highestEpoch(r.t, r.f)
}

func (r *addressChange) host(node int) int {
	at, _ := r.at.Load(node)
	return at.(int)
}

// startNode starts a node's agent with the address number host.
func (r *addressChange) startNode(node, host int) *killableDaemon {
	r.at.Store(node, host)
	there := r.f.AgentConfig(host)
	return r.agentWith(node, func(o *agent.Options) {
		o.Config.Address, o.Config.Bind, o.Config.HTTP = there.Address, there.Bind, there.HTTP
	})
}

// expireAgents stops agents and destroys their sessions, as if they had expired.
func (r *addressChange) expireAgents(nodes ...int) {
	for _, i := range nodes {
		stopAgent(r.t, r.f, i)
		r.freeName(i)
	}
}

func (r *addressChange) freeName(i int) {
	e, _, err := r.f.Client.Get(r.t.Context(), r.f.Keys.Report(node(i)))
	if err == nil && e.Session != "" {
		err = r.f.Client.DestroySession(r.t.Context(), e.Session)
	}
	Must(r.t, err)
}

// stopNodes stops everything on the nodes.
func (r *addressChange) stopNodes(nodes ...int) {
	r.expireAgents(nodes...)
	for _, kind := range []fleet.Kind{fleet.KindSentinel, fleet.KindRedis} {
		for _, i := range nodes {
			kill(r.t, r.f, i, kind)
		}
	}
}

// waitHealthy waits until all checks pass at the current addresses. The master, config epoch and data
// must be unchanged.
func (r *addressChange) waitHealthy() {
	r.t.Helper()
	defer func() {
		if a, _ := r.f.Assessment(context.Background()); r.t.Failed() {
			r.t.Logf("%s: %s\n%s%s", a.State, a.Reason, failingChecks(a), eventLines(r.t, r.f))
		}
	}()
	var a fleet.Assessment
	r.waitUntil(r.t, 3*failoverTimeout, "verify holds at the new addresses", func() bool {
		w, err := r.f.World(r.t.Context())
		for i := 1; i <= 3 && err == nil; i++ {
			for _, inst := range w.Reports[node(i)].Report.Instances {
				if inst.Addr.Host != r.f.Host(r.host(i)) || inst.State != fleet.Running || inst.Renumbers {
					return false
				}
			}
		}
		a, _ = r.f.Assessment(r.t.Context())
		return err == nil && a.State == fleet.GroupServing && failingChecks(a) == ""
	})
	if epoch := highestEpoch(r.t, r.f); a.Master.Node != node(r.master) || epoch != r.epoch {
		r.t.Errorf("the master is %s under the epoch %d, and was n%d under %d", a.Master.Node, epoch, r.master, r.epoch)
	}
	for i := 1; i <= 3; i++ {
		if n := keysAt(r.t, r.f, r.host(i)); n < manyKeys {
			r.t.Errorf("n%d has %d keys of %d", i, n, manyKeys)
		}
	}
}

// failOver stops the master's node, waits for a failover and returns the stopped node.
func (r *addressChange) failOver() int {
	old := r.master
	r.stopNodes(old)
	r.roles(r.f.WaitFor(2*failoverTimeout, "another master", func(a fleet.Assessment) bool {
		return a.Master != nil && a.Master.Node != node(old) && highestEpoch(r.t, r.f) > 0
	}))
	return old
}

// addressChangeDownAfter sets a down-after that allows a quick failover but still lets the young-sentinels
// rule start a master.
func addressChangeDownAfter(g *fleet.GroupSpec) {
	g.Sentinel.DownAfter = fleet.Duration(8 * time.Second)
}

// TestChangeAddressOfAReplicaLong restarts a replica at a new address while an unrelated server
// without a password has the old one. The acting daemon is killed at each step.
func TestChangeAddressOfAReplicaLong(t *testing.T) {
	t.Parallel()
	r := newAddressChange(t, nil)
	done := application(t, r.f)
	r.stopNodes(r.one)
	dir, old := t.TempDir(), r.f.Host(r.one)
	conf := redistest.Write(t, dir, "stranger.conf", fmt.Appendf(nil, "bind %s\ndir %s\nprotected-mode no\n", old, dir))
	stranger := redistest.Start(t, conf, net.JoinHostPort(old, "6379"), "")
	stranger.Do("SET", "own", "key")
	r.arm([]effect.Label{coordinator.LabelCommit, apply.LabelNoteAddresses, apply.LabelEndRenumbered, apply.LabelRenumber})
	r.startNode(r.one, 7)
	r.waitHealthy()
	t.Log("change kind=address", done())
	r.checkAllInterrupted(t)
	if n := serverStarts(t, r.f, r.master) + serverStarts(t, r.f, r.other); n != 2 || stranger.Do("DBSIZE") != int64(1) {
		t.Errorf("the servers that stayed were started %d times in all, and the stranger has %v keys", n, stranger.Do("DBSIZE"))
	}
}

// TestChangeAddressOfTheMasterLong checks that a master that returns within down-after stays
// master. It then swaps addresses with a replica, which leaves the other replica pointing at the
// wrong member. Before that, a clone of its node must be kept out.
func TestChangeAddressOfTheMasterLong(t *testing.T) {
	t.Parallel()
	r := newAddressChange(t, nil)
	r.checkCloneIsRejected()
	done := application(t, r.f)
	r.stopNodes(r.master)
	r.startNode(r.master, 7)
	r.waitHealthy()
	r.arm([]effect.Label{apply.LabelRenumber, apply.LabelRepoint})
	r.stopNodes(r.master, r.one)
	r.startNode(r.one, 7)
	r.startNode(r.master, r.one)
	r.waitHealthy()
	t.Log("change kind=address-master", done())
	if n := serverStarts(t, r.f, r.other); n != 1 {
		t.Errorf("the replica that stayed was started %d times", n)
	}
}

// TestChangeAddressOfAllLong moves the old master to a new address after a failover, then moves all
// nodes with the master last, and finally rotates their addresses.
func TestChangeAddressOfAllLong(t *testing.T) {
	t.Parallel()
	r := newAddressChange(t, addressChangeDownAfter)
	r.startNode(r.failOver(), 4)
	r.waitHealthy()
	r.stopNodes(1, 2, 3)
	r.startNode(r.one, 5)
	r.startNode(r.other, 6)
	time.Sleep(10 * time.Second) // long enough for running sentinels to fail over
	r.startNode(r.master, 7)
	r.waitHealthy()
	r.stopNodes(1, 2, 3)
	r.arm([]effect.Label{apply.LabelNoteAddresses, apply.LabelRenumber})
	r.startNode(r.one, 7)
	r.startNode(r.other, 5)
	r.startNode(r.master, 6)
	r.waitHealthy()
}

// TestChangeAddressWithoutSentinelsLong checks that a clone is kept out, then changes the address
// of a running master, and finally rotates all addresses.
func TestChangeAddressWithoutSentinelsLong(t *testing.T) {
	t.Parallel()
	r := newAddressChange(t, withoutSentinels)
	r.checkCloneIsRejected()
	r.expireAgents(r.master)
	cli(t, r.f, r.master, redisPort, "CONFIG SET bind "+r.f.Host(8)) // keeps running without its old address
	r.startNode(r.master, 7)
	r.waitHealthy()
	r.stopNodes(1, 2, 3)
	r.startNode(r.one, 7)
	r.startNode(r.other, r.one)
	r.startNode(r.master, r.other)
	r.waitHealthy()
}

// checkCloneIsRejected checks that a clone of the master's node starts nothing while the original's agent
// is stopped and its servers run.
func (r *addressChange) checkCloneIsRejected() {
	const clone = 9
	t, f := r.t, r.f
	r.expireAgents(r.master)
	first, copied := f.AgentConfig(r.master), f.AgentConfig(clone)
	for from, to := range map[string]string{first.StateDir: copied.StateDir, first.DataDir: copied.DataDir} {
		Must(t, os.CopyFS(to, os.DirFS(from)))
	}
	Must(t, os.RemoveAll(copied.StateDir+"/run")) // the processes are not copied
	before, _ := f.World(t.Context())
	f.StartAgent(clone, func(o *agent.Options) { o.Config.Node = node(r.master) })
	waittest.For(t, servingTimeout, "the clone reports why it starts nothing", func() bool {
		w, _ := f.World(t.Context())
		all := w.Reports[node(r.master)].Report.Instances
		return len(all) > 0 && strings.Contains(all[0].Reason, "this node is at "+f.Host(clone))
	})
	time.Sleep(3 * time.Second) // several planning and polling rounds
	started, _ := f.Units(clone).List()
	if w, _ := f.World(t.Context()); w.Control.Committed != before.Control.Committed || len(started) > 0 {
		t.Errorf("goals were written for the clone, or it has started %v", started)
	}
	stopAgent(t, f, clone)
	r.freeName(r.master)
	r.startNode(r.master, r.master)
	r.waitHealthy()
}
