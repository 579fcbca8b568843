//go:build long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// fenceCluster is a cluster with keys. Its instances are queried directly, because a report can predate
// the fault.
type fenceCluster struct {
	*Fleet
	t      *testing.T
	layout *fleet.Layout
	kept   func()
}

func newFenceCluster(t *testing.T, nodes int, edit func(*fleet.GroupSpec)) *fenceCluster {
	t.Helper()
	return fenceClusterOf(t, bringUpCluster(t, nodes, edit))
}

func fenceClusterOf(t *testing.T, f *Fleet) *fenceCluster {
	t.Helper()
	c := &fenceCluster{Fleet: f, t: t, kept: fillCluster(t, f, 1000)}
	c.readLayout()
	return c
}

func (c *fenceCluster) readLayout() {
	state := c.state(c.t)
	c.layout = state.Cluster("main")
}

// checkViews returns an error unless the instances form one healthy cluster.
func (c *fenceCluster) checkViews() error {
	maps, masters := map[string]bool{}, 0
	for _, member := range c.layout.Members() {
		s := redis.DialTimeout(member.Addr(), c.Password(), replyTimeout)
		v, ok, err := s.Cluster(c.t.Context())
		info, errInfo := s.Observe(c.t.Context())
		_ = s.Close()
		r := v.Report(c.layout)
		_, shard, _ := c.layout.Member(member.ID)
		switch {
		case err != nil || errInfo != nil || !ok || r.ID != member.ID || len(v.Nodes) != len(c.layout.Members()) || len(r.Missing)+len(r.Failing)+len(r.Unreached)+len(r.Open) > 0:
			return fmt.Errorf("%s reports %+v, %w", member.Name(), r, errors.Join(err, errInfo))
		case info.Role == fleet.RoleMaster && r.Slots.String() == shard.Begins.String():
			masters++
		case !info.LinkUp || !shard.Has(r.Follows):
			return fmt.Errorf("%s is a %s without a link in its shard: %+v", member.Name(), info.Role, r)
		}
		maps[r.Map] = true
	}
	if len(maps) > 1 || masters != len(c.layout.Shards) {
		return fmt.Errorf("%d masters, %d views of the slots", masters, len(maps))
	}
	return nil
}

func (c *fenceCluster) waitAgreed(limit time.Duration, after string) {
	c.t.Helper()
	c.t.Log("waiting for recovery after", after)
	waittest.NoError(c.t, limit, c.checkViews)
	c.kept()
}

// waitHealthy waits until the instances agree, have every key, and are reported healthy.
func (c *fenceCluster) waitHealthy(after string) {
	c.t.Helper()
	c.waitAgreed(2*failoverTimeout, after)
	c.WaitFor(failoverTimeout, "verified after "+after, func(a fleet.Assessment) bool {
		return clusterHealthy(a) && !slices.ContainsFunc(a.Shards, func(s fleet.ShardStatus) bool {
			role, err := c.At(s.Master.Addr).Role(c.t.Context())
			return err != nil || role.Role != fleet.RoleMaster
		})
	})
}

// pair returns the master and replica of a zero-based shard.
func (c *fenceCluster) pair(shard int) (master, replica *health.Instance) {
	s := c.Cluster().Shards[shard]
	return s.Master, s.Servers[slices.IndexFunc(s.Servers, func(i *health.Instance) bool { return i != s.Master })]
}

// wantMaster checks the master of the first shard.
func (c *fenceCluster) wantMaster(want *health.Instance) {
	c.t.Helper()
	if now, _ := c.pair(0); now.Addr != want.Addr {
		c.t.Errorf("the master of shard 1 is %s, want %s", now.Addr, want.Addr)
	}
}

func (c *fenceCluster) send(i *health.Instance, lines ...string) string {
	c.t.Helper()
	return cli(c.t, c.Fleet, instanceNode(i), i.Addr.Port, lines...)
}

// powerCycle kills instances and calls harm on their directories while their agents are stopped.
func (c *fenceCluster) powerCycle(harm func(dir string) error, all ...*health.Instance) {
	c.t.Helper()
	var nodes []int
	for _, i := range all {
		nodes = append(nodes, instanceNode(i))
	}
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	for _, n := range nodes {
		stopAgent(c.t, c.Fleet, n)
	}
	for _, i := range all {
		killClusterInstance(c.t, c.Fleet, i)
	}
	for _, i := range all {
		errtest.Must(c.t, harm(clusterInstanceDir(c.Fleet, i)))
	}
	for _, n := range nodes {
		c.StartAgent(n, nil)
	}
}

func noDamage(string) error { return nil }

// waitPersisted waits until every instance has its keys in its append-only file.
func (c *fenceCluster) waitPersisted() {
	c.t.Helper()
	for _, i := range c.Cluster().Servers {
		waittest.For(c.t, servingTimeout, "the keys are on disk", func() bool {
			return containsAll(c.send(i, "INFO persistence"), "aof_enabled:1\r\n", "aof_rewrite_in_progress:0\r\n", "aof_rewrite_scheduled:0\r\n", "aof_buffer_length:0\r\n")
		})
	}
}

// waitHeld waits until a node reports an instance as down with words in the reason.
func waitHeld(t *testing.T, f *Fleet, n int, words string) {
	t.Helper()
	waittest.For(t, servingTimeout, fmt.Sprintf("n%d reports %q", n, words), func() bool {
		state, _ := f.World(t.Context())
		return slices.ContainsFunc(state.Reports[node(n)].Report.Instances, func(i fleet.InstanceReport) bool {
			return i.State != fleet.Running && strings.Contains(i.Reason, words)
		})
	})
}

// TestClusterBootstrapInterruptedLong kills an agent before and after each effect of bootstrap.
func TestClusterBootstrapInterruptedLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(3, nil)})
	change := &addressChange{t: t, interruptedRun: newInterruptedRun(f, []effect.Label{apply.LabelFolder, apply.LabelIdentity, apply.LabelNodes, apply.LabelRedis,
		apply.LabelRemember, apply.LabelStart, apply.LabelRewrite, apply.LabelProbe, apply.LabelTryWrite, apply.LabelClear})}
	f.StartCoordinator(1, nil)
	for i := 1; i <= 3; i++ {
		change.startNode(i, i)
	}
	change.waitUntil(t, 2*servingTimeout, "it serves after every interruption", func() bool {
		a, err := f.Assessment(t.Context())
		return err == nil && a.State == fleet.GroupServing && failingChecks(a) == "" && !slices.ContainsFunc(change.armed(), func(c *crashPoint) bool { return !c.taken.Load() })
	})
	fenceClusterOf(t, f).waitHealthy("the cuts")
}

// TestClusterFormsOnceLong wipes the first master's node while the cluster forms.
func TestClusterFormsOnceLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(6, nil)})
	f.StartCoordinator(1, nil)
	var goOn atomic.Bool
	for i := 1; i <= 6; i++ {
		f.StartAgent(i, func(o *agent.Options) {
			o.Hook = func(_ context.Context, l effect.Label, _ effect.Point) error {
				if l == apply.LabelProbe && !goOn.Load() {
					return errors.New("not yet")
				}
				return nil
			}
		})
	}
	waittest.For(t, servingTimeout, "all instances run", func() bool {
		all := f.Cluster().Servers
		return len(all) == 6 && !slices.ContainsFunc(all, func(i *health.Instance) bool { return !cluster.ReportOf(i).OK })
	})
	first := f.Cluster().Shards[0].Master
	stopAgent(t, f, instanceNode(first))
	killClusterInstance(t, f, first)
	errtest.Must(t, os.RemoveAll(filepath.Dir(f.AgentConfig(instanceNode(first)).DataDir)))
	f.StartAgent(instanceNode(first), nil)
	goOn.Store(true)
	f.WaitServing(servingTimeout)
	fenceClusterOf(t, f).waitHealthy("the first master was wiped")
	if n := strings.Count(eventLines(t, f), "created the cluster layout"); n != 1 {
		t.Errorf("it was placed %d times", n)
	}
}

// TestClusterRestartsLong restarts the instances of one cluster under different faults.
func TestClusterRestartsLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 6, nil)
	unseenEpoch(t, c)
	heldInstances(t, c)
	majorityLost(t, c)
}

// TestClusterRejoinsLong checks recovery from CLUSTER RESET, CLUSTER FORGET and a MEET with a
// foreign node.
func TestClusterRejoinsLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 6, nil)
	master, replica := c.pair(0)
	other, _ := c.pair(1)
	c.send(replica, "CLUSTER RESET SOFT")
	c.waitHealthy("a soft reset")
	c.send(replica, "CLUSTER RESET HARD")
	c.waitHealthy("a hard reset")

	stopAgent(t, c.Fleet, instanceNode(replica))
	c.send(replica, "CLUSTER RESET HARD", fmt.Sprintf("CLUSTER MEET %s %d", master.Addr.Host, master.Addr.Port))
	waittest.For(t, servingTimeout, "it is known by a new id", func() bool {
		v, _, _ := c.At(other.Addr).Cluster(t.Context())
		return len(v.Report(c.layout).Strangers) == 1
	})
	c.StartAgent(instanceNode(replica), nil)
	c.waitHealthy("a hard reset and a manual MEET")

	dir, host := t.TempDir(), c.Host(9)
	conf := redistest.Write(t, dir, "ghost.conf", fmt.Appendf(nil, "bind %s\ndir %s\ncluster-enabled yes\ncluster-announce-ip %[1]s\nprotected-mode no\n", host, dir))
	ghost := redistest.Start(t, conf, net.JoinHostPort(host, "6379"), "")
	ghost.Do("CLUSTER", "MEET", master.Addr.Host, master.Addr.Port)
	waittest.For(t, servingTimeout, "the stranger is known", func() bool { return strings.Contains(c.send(other, "CLUSTER NODES"), host+":") })
	ghost.Stop(syscall.SIGKILL)
	c.waitHealthy("a ghost")

	// Since Redis 7.2, a FORGET is gossiped for a minute.
	if !strings.Contains(c.send(master, "INFO server"), "redis_version:7.0.") && !Full() {
		return
	}
	c.send(master, "CLUSTER FORGET "+other.ID, "CLUSTER FORGET "+replica.ID)
	c.send(other, "CLUSTER FORGET "+master.ID)
	c.waitAgreed(time.Minute+failoverTimeout, "FORGET")
}

// majorityLost kills two of three masters, then all instances, then all instances with
// their nodes.conf lost.
func majorityLost(t *testing.T, c *fenceCluster) {
	c.waitPersisted()
	one, successor := c.pair(0)
	two, _ := c.pair(1)
	c.powerCycle(noDamage, one, two)
	c.waitHealthy("two masters were killed")
	c.wantMaster(successor)
	c.waitPersisted()
	c.powerCycle(noDamage, c.Cluster().Servers...)
	c.waitHealthy("all were killed")
	c.waitPersisted()
	harmed := 0
	c.powerCycle(func(dir string) error {
		path := filepath.Join(dir, nodesconf.File)
		if harmed++; harmed%2 == 0 {
			return os.Remove(path)
		}
		return os.Truncate(path, 200)
	}, c.Cluster().Servers...)
	c.waitHealthy("every nodes.conf was lost or cut short")
}

// TestClusterWithoutAOFLong checks that no key is lost when a master restarts empty or with an old
// snapshot.
func TestClusterWithoutAOFLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 6, func(g *fleet.GroupSpec) {
		g.Config, g.Cluster.NodeTimeout = fleet.Directives{"appendonly": {"no"}}, fleet.Duration(30*time.Second)
	})
	empty, successor := c.pair(0)
	stale, _ := c.pair(1)
	c.send(stale, "SAVE")
	c.kept = fillCluster(t, c.Fleet, 2000)
	killClusterInstance(t, c.Fleet, empty)
	c.waitHealthy("an empty master")

	stopAgent(t, c.Fleet, instanceNode(empty))
	stopAgent(t, c.Fleet, instanceNode(successor))
	restarted := time.Now()
	c.StartAgent(instanceNode(empty), nil)
	c.StartAgent(instanceNode(successor), nil)
	waittest.For(t, servingTimeout, "new agents know who has just changed roles", func() bool {
		state, _ := c.World(t.Context())
		master, replica := c.pair(0)
		return time.Since(restarted) > time.Second && state.Reports[successor.Node].Alive && cluster.ReportOf(master).Stood && cluster.ReportOf(replica).Replaced
	})
	killClusterInstance(t, c.Fleet, stale)
	c.waitHealthy("a master with an old snapshot")
}

// unseenEpoch kills a master whose nodes.conf has an epoch that no peer has seen,
// as just after it received a slot.
func unseenEpoch(t *testing.T, c *fenceCluster) {
	old, successor := c.pair(0)
	c.powerCycle(func(dir string) error {
		path := filepath.Join(dir, nodesconf.File)
		text, err := os.ReadFile(path)
		own := regexp.MustCompile(`(myself,master - \d+ \d+) \d+`)
		return errors.Join(err, os.WriteFile(path, own.ReplaceAll(text, []byte("$1 9")), 0o600))
	}, old)
	c.waitHealthy("an epoch that no peer knows")
	c.wantMaster(successor)
}

// TestClusterCrashAfterFailoversLong kills a master right after it took over from a recently
// elected replica. In another election, that replica would count its old votes and then lose the
// slots because of its old epoch (hazard R4).
func TestClusterCrashAfterFailoversLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 6, slowDetection)
	old, successor := c.pair(0)
	for _, next := range []*health.Instance{successor, old} {
		waittest.For(t, failoverTimeout, "the voters know it as a replica", func() bool {
			return !slices.ContainsFunc(c.Cluster().Shards, func(s health.Shard) bool {
				v, _, _ := c.At(s.Master.Addr).Cluster(t.Context())
				n, _ := v.Node(next.ID)
				return !n.Replica
			})
		})
		c.send(next, "CLUSTER FAILOVER")
		waittest.For(t, failoverTimeout, "a planned failover", func() bool { return strings.Contains(c.send(next, "INFO replication"), "role:master") })
		c.waitHealthy("a planned failover")
	}
	killClusterInstance(t, c.Fleet, old)
	c.waitHealthy("the crash")
	c.wantMaster(successor)
}

// TestClusterSourceWithoutAOFLong checks that a replica that replaces a migration source knows the
// open slot and redirects clients for a moved key.
func TestClusterSourceWithoutAOFLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 6, func(g *fleet.GroupSpec) { g.Config = fleet.Directives{"appendonly": {"no"}} })
	source, successor := c.pair(0)
	target, _ := c.pair(1)
	slot := fleet.SlotOf("b")
	c.send(source, "SET b moved", "SET {b}stays 1")
	c.send(target, fmt.Sprintf("CLUSTER SETSLOT %d IMPORTING %s", slot, source.ID))
	c.send(source, fmt.Sprintf("CLUSTER SETSLOT %d MIGRATING %s", slot, target.ID),
		fmt.Sprintf(`MIGRATE %s %d b 0 5000 AUTH %s`, target.Addr.Host, target.Addr.Port, c.Password()), "WAIT 1 2000")
	killClusterInstance(t, c.Fleet, source)
	waittest.For(t, failoverTimeout, "the replica takes over", func() bool { return strings.Contains(c.send(successor, "INFO replication"), "role:master") })
	if reply := c.send(successor, "GET b"); !strings.Contains(reply, fmt.Sprintf(" %d %s", slot, target.Addr)) {
		t.Errorf("a client that asks for the key gets %q", reply)
	}
}

// heldInstances checks that an instance is held only while its bus port is in use or it has
// another cluster's files.
func heldInstances(t *testing.T, c *fenceCluster) {
	_, replica := c.pair(0)
	n, dir := instanceNode(replica), clusterInstanceDir(c.Fleet, replica)
	var bus net.Listener
	c.powerCycle(func(string) (err error) {
		bus, err = net.Listen("tcp", fleet.Addr{Host: replica.Addr.Host, Port: replica.Addr.Port + fleet.BusOffset}.String())
		return err
	}, replica)
	t.Cleanup(func() { _ = bus.Close() })
	waitHeld(t, c.Fleet, n, "port 16379, its cluster bus, is in use")
	_ = bus.Close()
	c.waitHealthy("a taken bus port")

	path := filepath.Join(dir, nodesconf.File)
	foreign := strings.Repeat("a", 40) + " :0@0 myself,master - 0 0 99 connected 0-16383\nvars currentEpoch 99 lastVoteEpoch 0\n"
	c.waitPersisted()
	c.powerCycle(func(string) error { return os.WriteFile(path, []byte(foreign), 0o600) }, replica)
	waitHeld(t, c.Fleet, n, "its nodes.conf belongs to another instance (aaaa")
	if now, _ := os.ReadFile(path); string(now) != foreign {
		t.Errorf("the file was changed to %s", now)
	}

	stopAgent(t, c.Fleet, n)
	errtest.Must(t, errors.Join(os.Remove(path), os.RemoveAll(c.AgentConfig(n).StateDir)))
	c.StartAgent(n, nil)
	waitHeld(t, c.Fleet, n, "has data that a sync would wipe")
	errtest.Must(t, os.Rename(dir, dir+".away"))
	c.waitHealthy("the files were moved away")
}

// TestClusterWithoutReplicasLong checks that a master restarts only with its data.
func TestClusterWithoutReplicasLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 3, func(g *fleet.GroupSpec) { g.Replicas = new(int) })
	only := c.Cluster().Shards[0].Master
	killClusterInstance(t, c.Fleet, only)
	c.waitHealthy("a kill")
	dir := clusterInstanceDir(c.Fleet, only)
	c.powerCycle(func(string) error { return os.Rename(dir, dir+".unmounted") }, only)
	waitHeld(t, c.Fleet, instanceNode(only), "its data is missing, and no other server of its shard is known to have a copy")
	stopAgent(t, c.Fleet, instanceNode(only))
	errtest.Must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".unmounted", dir)))
	c.StartAgent(instanceNode(only), nil)
	c.waitHealthy("its disk is back")
}

// TestClusterNamesLong checks that redirects use host names and that Consul tags each shard's
// master and replica after a failover.
func TestClusterNamesLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(6, func(g *fleet.GroupSpec) { g.Cluster.Announce = fleet.AnnounceHostname })})
	f.StartCoordinator(1, nil)
	for i := 1; i <= 6; i++ {
		f.StartAgent(i, func(o *agent.Options) { o.Config.AnnounceHostname = node(i) + ".localhost" })
	}
	f.WaitServing(servingTimeout)
	c := &fenceCluster{Fleet: f, t: t, kept: func() {}}
	c.readLayout()
	old, _ := c.pair(0)
	killClusterInstance(t, f, old)
	c.waitHealthy("a failover")
	state := f.state(t)
	for n, shard := range c.layout.Shards {
		master, replica := c.pair(n)
		waittest.For(t, servingTimeout, "clients are sent to a name", func() bool {
			return strings.Contains(c.send(old, "SET {"+shard.Probe+"}x y"), " "+master.Node+".localhost:6379")
		})
		for role, i := range map[string]*health.Instance{"master": master, "replica": replica} {
			tag := fmt.Sprintf("shard-%d-%s", shard.Number, role)
			waittest.For(t, servingTimeout, "Consul has "+tag+" on "+i.Node, func() bool {
				all, _ := f.Client.Services(t.Context(), state.Goals[i.Node].Instances[0].Service)
				all = slices.DeleteFunc(all, func(s fleet.ServiceEntry) bool { return !slices.Contains(s.Tags, tag) })
				return len(all) == 1 && all[0].Addr == i.Addr && slices.Contains(all[0].Tags, role) && slices.Contains(all[0].Tags, fmt.Sprintf("shard-%d", shard.Number))
			})
		}
	}
}

// TestClusterBootFenceLong checks recovery without daemons from a power loss, and then from two
// masters losing their data.
func TestClusterBootFenceLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 6, nil)
	c.waitPersisted()
	was := c.Cluster()
	waittest.For(t, servingTimeout, "every agent knows that it serves", func() bool {
		return !slices.ContainsFunc(was.Servers, func(i *health.Instance) bool {
			b, _ := os.ReadFile(stateFile(c.Fleet, instanceNode(i)))
			return !containsAll(string(b), `"had_data": true`, `"served": true`)
		})
	})
	c.stopDaemons(6)
	c.killAll()
	var held *boot.Held
	if _, err := fenceOn(t, c.Fleet, instanceNode(was.Shards[0].Master), 0); !errors.As(err, &held) || held.Rule != "no-majority" {
		t.Errorf("a master that is alone: %v", err)
	}
	up := func(i *health.Instance, rule string) {
		t.Helper()
		if s, err := fenceOn(t, c.Fleet, instanceNode(i), failoverTimeout); err != nil || s.Rule != rule {
			t.Fatalf("%s %s: %v", i.Node, s, err)
		}
		startUnit(t, c.Fleet, instanceNode(i), redisID)
	}
	for _, s := range was.Shards {
		up(s.Servers[1], "follow")
		up(s.Servers[0], "as-it-was")
	}
	c.waitAgreed(failoverTimeout, "a loss of power")
	for _, s := range was.Shards[:2] {
		killClusterInstance(t, c.Fleet, s.Master)
		dir := clusterInstanceDir(c.Fleet, s.Master)
		errtest.Must(t, errors.Join(os.RemoveAll(filepath.Join(dir, "appendonlydir")), os.RemoveAll(filepath.Join(dir, "dump.rdb"))))
	}
	for _, s := range was.Shards[:2] {
		up(s.Master, "follow")
	}
	c.waitAgreed(failoverTimeout, "two masters lost their data")
}

// TestClusterNewAddressesLong moves all nodes to new addresses, rotates the addresses, and swaps
// two while the third node keeps running.
func TestClusterNewAddressesLong(t *testing.T) {
	t.Parallel()
	c := newFenceCluster(t, 3, nil)
	change := &addressChange{t: t, interruptedRun: newInterruptedRun(c.Fleet, nil)}
	for _, to := range []map[int]int{{1: 4, 2: 5, 3: 6}, {1: 5, 2: 6, 3: 4}, {1: 6, 2: 5}} {
		all := c.Cluster().Servers
		for n := range to {
			change.expireAgents(n)
		}
		for _, i := range all {
			if to[instanceNode(i)] > 0 {
				killClusterInstance(t, c.Fleet, i)
			}
		}
		for n, host := range to {
			change.startNode(n, host)
		}
		waittest.For(t, 2*failoverTimeout, "the goals have the new addresses", func() bool {
			c.readLayout()
			return !slices.ContainsFunc(c.layout.Members(), func(s fleet.ShardMember) bool {
				return to[nodeNumber(t, s.Node)] > 0 && s.Host != c.Host(to[nodeNumber(t, s.Node)])
			})
		})
		kept := c.kept
		c.kept = func() {} // its client relies on the reports
		c.waitHealthy(fmt.Sprint("the move ", to))
		c.kept = kept
		kept()
	}
}

// TestClusterShardWithoutSlotsLong checks that a shard that lost all its slots regains its own
// master. If that master is killed without AOF while importing its first slot, its replica must
// keep the imported key.
func TestClusterShardWithoutSlotsLong(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 4, func(g *fleet.GroupSpec) { g.Shards, g.Config = 4, fleet.Directives{"appendonly": {"no"}} })
	c := &fenceCluster{Fleet: f, t: t}
	source, _ := c.pair(0)
	target, replica := c.pair(3)
	shards := c.Cluster().Shards
	key := "{" + shards[0].Probe + "}moved"
	waittest.For(t, servingTimeout, "the probe is cleared", func() bool { return strings.HasSuffix(c.send(target, "DBSIZE"), "\n0\n") })
	c.stopDaemons(0) // the coordinator, which would close the slot
	c.send(source, "SET "+key+" here")
	take := fmt.Sprintf("SLOTSRANGE %d %d", fleet.SlotCount-shards[3].Begins.Count(), fleet.SlotCount-1)
	c.send(source, "MULTI", "CLUSTER BUMPEPOCH", "CLUSTER DEL"+take, "CLUSTER ADD"+take, "EXEC")
	self := func(i *health.Instance) nodesconf.Node {
		v, _, _ := c.At(i.Addr).Cluster(t.Context())
		return v.Self()
	}
	linked := func() bool {
		return containsAll(c.send(replica, "INFO replication"), "master_link_status:up", "master_host:"+target.Addr.Host, fmt.Sprint("master_port:", target.Addr.Port))
	}
	waittest.For(t, servingTimeout, "the slots are gone", func() bool { return len(self(target).Slots) == 0 })
	c.send(replica, "CLUSTER REPLICATE "+source.ID)
	c.send(target, "CLUSTER REPLICATE "+source.ID)
	waittest.For(t, servingTimeout, "the shard is by itself again", func() bool {
		v, ok, _ := c.At(source.Addr).Cluster(t.Context())
		seen, _ := v.Node(target.ID)
		return ok && !seen.Replica && !self(target).Replica && linked() &&
			containsAll(c.send(target, "CLUSTER INFO"), "cluster_state:ok", "cluster_known_nodes:8")
	})

	slot := fleet.SlotOf(key)
	c.send(target, fmt.Sprintf("CLUSTER SETSLOT %d IMPORTING %s", slot, source.ID))
	output := c.send(source, fmt.Sprintf("CLUSTER SETSLOT %d MIGRATING %s", slot, target.ID),
		fmt.Sprintf("MIGRATE %s %d %s 0 5000 AUTH %s", target.Addr.Host, target.Addr.Port, key, c.Password()))
	if output != "OK\nOK\nOK\n" {
		t.Fatalf("the key was not moved: %s", output)
	}
	one := func(i *health.Instance) bool { return containsAll(c.send(i, "INFO keyspace"), "db0:keys=1,") }
	waittest.For(t, servingTimeout, "the replica has the key", func() bool { return one(replica) })
	killClusterInstance(t, f, target)
	target, replica = replica, target
	waittest.For(t, failoverTimeout, "the replica has taken over", func() bool { return self(replica).Follows == target.ID && linked() })
	if !one(target) || !one(replica) {
		t.Error("the key is lost")
	}
}
