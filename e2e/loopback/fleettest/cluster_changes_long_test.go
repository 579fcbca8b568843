//go:build long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// clusterUnderChange is a cluster of three nodes with two instances each, whose daemons can be interrupted.
type clusterUnderChange struct {
	*interruptedRun
	t *testing.T
	// spec is the last applied spec.
	spec fleet.Spec
}

// newClusterUnderChange starts a cluster with the named engines installed alongside the host's.
func newClusterUnderChange(t *testing.T, alongside ...string) *clusterUnderChange {
	t.Helper()
	f := newFleet(t)
	f.LeaseTTL = shortLeaseTTL
	c := &clusterUnderChange{interruptedRun: newInterruptedRun(f, nil), t: t, spec: f.ClusterSpec(3, nil)}
	f.Apply(fleet.SpecRecord{Spec: c.spec})
	c.coordinator(1)
	for i := 1; i <= 3; i++ {
		for _, name := range alongside {
			f.PutEngine(i, name)
		}
		c.agent(i)
	}
	f.WaitFor(servingTimeout, "verified, and recorded so", func(a fleet.Assessment) bool {
		return assess.Verified(a) && f.state(t).Groups["main"].Phase == fleet.PhaseServing
	})
	return c
}

// plan returns the edited spec and the plan that apply would compute for it.
func (c *clusterUnderChange) plan(edit func(*fleet.GroupSpec)) (fleet.Spec, specdiff.Plan) {
	next, own := c.spec, enginetest.Installed(c.t)
	next.Groups = slices.Clone(next.Groups)
	edit(&next.Groups[0])
	state := c.f.state(c.t)
	p := specdiff.Compare(next, state, plan.DeployedSpecs(state))
	p.ValidateSettings(c.t.Context(), state,
		func(ctx context.Context, _ string, configs ...fleet.Directives) ([]engine.Verdict, error) {
			return own.Validate(ctx, configs...)
		},
		func(ctx context.Context, _ string) (map[string]string, error) { return own.Defaults(ctx) })
	return next, p
}

// apply checks that the edit needs an operation of the given kind, and submits it.
func (c *clusterUnderChange) apply(kind fleet.OperationKind, edit func(*fleet.GroupSpec)) string {
	c.t.Helper()
	next, p := c.plan(edit)
	if len(p.Set) != 1 || p.Set[0].Rolls != (kind == fleet.OperationRollout) {
		c.t.Fatalf("it takes no %s: %+v", kind, p)
	}
	c.t.Log(p.Lines(c.f.state(c.t), nil))
	c.spec = next
	c.f.Apply(fleet.SpecRecord{Spec: next})
	return c.submit(kind)
}

func (c *clusterUnderChange) submit(kind fleet.OperationKind) string {
	op := newRollout(time.Second, rolloutTimeout)
	op.Kind = kind
	return submit(c.t, c.f, op)
}

// waitOperation waits until an operation satisfies so.
func (c *clusterUnderChange) waitOperation(id string, cond func(fleet.Operation) bool) (op fleet.Operation) {
	c.t.Helper()
	last := ""
	c.waitUntil(c.t, rolloutTimeout, "operation "+id+" continues", func() bool {
		op = c.f.state(c.t).Operations[id]
		if now := fmt.Sprint(op.Phase, " ", op.Waits, op.Outcome); now != last {
			last = now
			c.t.Log(time.Now().Format(time.TimeOnly), now)
		}
		if !cond(op) && (op.Halted || op.Refused) {
			c.t.Fatal("it has not ended well")
		}
		return cond(op)
	})
	return op
}

// waitDone waits until an operation is done and all checks pass.
func (c *clusterUnderChange) waitDone(id string) {
	c.t.Helper()
	c.waitOperation(id, func(op fleet.Operation) bool { return op.Phase == fleet.OperationDone && !op.Refused })
	c.waitVerified()
}

func (c *clusterUnderChange) waitVerified() {
	c.t.Helper()
	c.f.WaitFor(failoverTimeout, "verified", assess.Verified)
}

// startCounts returns the sorted start counts from the instances' logs, and checks that no master was
// stopped.
func (c *clusterUnderChange) startCounts() (counts []int) {
	c.t.Helper()
	for _, i := range c.f.Cluster().Servers {
		log, err := os.ReadFile(filepath.Join(clusterInstanceDir(c.f, i), "redis.log"))
		errtest.Must(c.t, err)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "is now ready to exit") && !strings.Contains(line, ":S ") {
				c.t.Errorf("%s was stopped as a master: %s", i.Addr, line)
			}
		}
		counts = append(counts, strings.Count(string(log), "just started"))
	}
	slices.Sort(counts)
	return counts
}

func (c *clusterUnderChange) checkStarts(want ...int) {
	c.t.Helper()
	if got := c.startCounts(); !slices.Equal(got, want) {
		c.t.Errorf("the instances were started %v times, want %v", got, want)
	}
}

// checkDirective checks a directive's value in each instance and its redis.conf.
func (c *clusterUnderChange) checkDirective(name, want string) {
	c.t.Helper()
	for _, i := range c.f.Cluster().Servers {
		live, errLive := c.f.At(i.Addr).ConfigGet(c.t.Context(), name)
		text, errFile := os.ReadFile(filepath.Join(clusterInstanceDir(c.f, i), "redis.conf"))
		conf, errConf := redisconf.Parse(text)
		errtest.Must(c.t, errors.Join(errLive, errFile, errConf))
		if stored := strings.Join(slices.Concat(conf.Get(name)...), " "); live[name] != want || stored != want {
			c.t.Errorf("%s has %s %q, and %q in its file; want %q", i.Addr, name, live[name], stored, want)
		}
	}
}

// checkVersion checks that each instance reports version in INFO.
func (c *clusterUnderChange) checkVersion(version string) {
	c.t.Helper()
	for _, i := range c.f.Cluster().Servers {
		if info := cli(c.t, c.f, instanceNode(i), i.Addr.Port, "INFO server"); !strings.Contains(info, version) {
			c.t.Errorf("%s does not mention %s:\n%s", i.Addr, version, info)
		}
	}
}

// watchAvailability checks, until the test ends, that every shard has a listening instance.
func (c *clusterUnderChange) watchAvailability() {
	ctx, cancel := context.WithCancel(c.t.Context())
	var work sync.WaitGroup
	c.t.Cleanup(func() { cancel(); work.Wait() })
	listens := func(at fleet.Addr) bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
		return err != nil && ctx.Err() != nil || err == nil && conn.Close() == nil
	}
	shards := c.f.Cluster().Shards
	work.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			for _, s := range shards {
				if !listens(s.Servers[0].Addr) && !listens(s.Servers[1].Addr) {
					c.t.Errorf("both instances of shard %d are down", s.Number)
					return
				}
			}
		}
	})
}

// startWriters starts go-redis writers that keep reconnecting with the password last passed to use. done
// stops them and checks that every acknowledged write exists.
func (c *clusterUnderChange) startWriters(kind string) (use func(string), done func()) {
	var password atomic.Value
	password.Store(c.f.Password())
	o := &goredis.ClusterOptions{ConnMaxLifetime: time.Second, CredentialsProvider: func() (string, string) { return "", fmt.Sprint(password.Load()) }}
	for _, i := range c.f.Cluster().Servers {
		o.Addrs = append(o.Addrs, i.Addr.String())
	}
	w := startWriters(c.t, 8, 20*time.Millisecond, goredis.NewClusterClient(o))
	return func(p string) { password.Store(p) }, func() { c.t.Log("change kind="+kind, checkWrites(c.t, w, clusterClient(c.t, c.f))) }
}

// TestClusterSettingsLong checks that directives and the node timeout change without a restart, and
// that drift is reported or reverted. A directive that prevents startup must affect only one node,
// which the previous spec restores.
func TestClusterSettingsLong(t *testing.T) {
	t.Parallel()
	c := newClusterUnderChange(t)
	_, done := c.startWriters("settings")
	id := c.apply(fleet.OperationSettings, func(g *fleet.GroupSpec) {
		g.Config = fleet.Directives{"maxclients": {"900"}, "cluster-allow-reads-when-down": {"yes"}}
		g.Cluster.NodeTimeout = fleet.Duration(3 * time.Second)
	})
	c.waitDone(id)
	c.checkDirective("maxclients", "900")
	c.checkDirective("cluster-allow-reads-when-down", "yes")
	c.checkDirective("cluster-node-timeout", "3000")
	c.waitDone(c.apply(fleet.OperationSettings, func(g *fleet.GroupSpec) { g.Cluster.NodeTimeout = fleet.Duration(4 * time.Second) }))
	c.checkDirective("cluster-node-timeout", "4000")

	i := c.f.Cluster().Shards[0].Servers[1]
	cli(t, c.f, instanceNode(i), i.Addr.Port, "CONFIG SET cluster-node-timeout 9000", "CONFIG SET cluster-replica-no-failover yes")
	a := c.f.WaitFor(failoverTimeout, "drift", func(a fleet.Assessment) bool {
		return slices.ContainsFunc(a.Checks, func(k fleet.Check) bool {
			return k.Name == assess.CheckDrift && strings.Contains(k.Seen, "cluster-node-timeout") && strings.Contains(k.Seen, "cluster-replica-no-failover")
		})
	})
	t.Log(a.Reason)
	c.spec.Groups[0].OnDrift = fleet.OnDriftRevert
	c.f.Apply(fleet.SpecRecord{Spec: c.spec})
	c.waitVerified()
	c.checkDirective("cluster-node-timeout", "4000")
	if got := cli(t, c.f, instanceNode(i), i.Addr.Port, "CONFIG GET cluster-replica-no-failover"); !strings.HasSuffix(got, "\nno\n") {
		t.Errorf("it is not set back: %s", got)
	}
	c.checkStarts(1, 1, 1, 1, 1, 1)

	c.watchAvailability()
	working := c.spec.Groups[0].Config
	c.spec.Groups[0].Config = maps.Clone(working)
	c.spec.Groups[0].Config["databases"] = []string{"0"} // bypasses apply's validation
	c.f.Apply(fleet.SpecRecord{Spec: c.spec})
	id = c.submit(fleet.OperationRollout)
	if op := c.waitOperation(id, func(op fleet.Operation) bool { return op.Halted }); !strings.Contains(op.Waits, fleet.EndsAtStart) {
		t.Error("it does not mention why")
	}
	c.waitDone(c.apply(fleet.OperationRollout, func(g *fleet.GroupSpec) { g.Config = working }))
	done()
	if got := c.startCounts(); got[3] != 1 || got[4] == 1 {
		t.Errorf("the instances were started %v times; want those of one node to be touched", got)
	}
}

// TestClusterRotationLong rotates the password while slots move, and then the fleet key. A master
// killed afterwards must restart with both.
func TestClusterRotationLong(t *testing.T) {
	t.Parallel()
	c := newClusterUnderChange(t)
	f, old := c.f, c.f.Password()
	kept := fillCluster(t, f, 6000)
	use, done := c.startWriters("rotate")
	move := newOperation(fleet.OperationReshard)
	move.Cluster = fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: fleet.AllSlots().Lowest(3000), From: 1, To: 2}}, KeysPerSecond: 100}
	submit(t, f, move)
	c.waitOperation(move.ID, func(op fleet.Operation) bool { return op.Cluster.Progress.Slots > 0 })

	id, password := beginRotation(t, f, rotationGrace)
	c.waitOperation(id, func(op fleet.Operation) bool { return op.Phase == fleet.OperationGrace })
	use(password)
	c.waitOperation(submitRotation(t, f, fleet.OperationRotate, fleet.Rotation{}), func(op fleet.Operation) bool { return op.Phase == fleet.OperationWatching })
	op := f.state(t).Operations[move.ID]
	if op.Phase != fleet.OperationMoving {
		t.Fatalf("the slots do not move any more: %+v", op)
	}
	op = c.waitOperation(move.ID, func(now fleet.Operation) bool { return now.Cluster.Progress.Keys > op.Cluster.Progress.Keys })
	op.Cluster.KeysPerSecond = 0
	submit(t, f, op)
	c.waitDone(move.ID)
	done()
	kept()
	for _, i := range f.Cluster().Servers {
		if got := cliTry(t, f, instanceNode(i), i.Addr.Port, old, "PING"); !strings.Contains(got, "WRONGPASS") {
			t.Errorf("%s takes the old password: %s", i.Addr, got)
		}
	}

	both, err := f.Key.Renewed()
	errtest.Must(t, err)
	c.setFleetKey(both)
	c.waitDone(submitRotation(t, f, fleet.OperationRekey, fleet.Rotation{Recipient: both.Newest()}))
	c.setFleetKey(both.For(both.Newest()).Alone())
	master := f.Cluster().Shards[0].Master
	killClusterInstance(t, f, master)
	f.WaitFor(failoverTimeout, "it is back", func(a fleet.Assessment) bool { // as a replica, or as master again to spread the masters
		return clusterHealthy(a) && slices.ContainsFunc(f.Cluster().Servers, func(i *health.Instance) bool {
			return i.Addr == master.Addr && i.Up && i.Report.Unit.Invocation != master.Report.Unit.Invocation
		})
	})
	kept()
	c.checkStarts(1, 1, 1, 1, 1, 2)
}

// setFleetKey restarts all daemons with a new fleet key.
func (c *clusterUnderChange) setFleetKey(key secret.Key) {
	c.f.stopDaemons(3)
	replaceKey(c.t, c.f, key)
	c.start(3)
	c.waitVerified()
}

// TestClusterUpgradeLong checks that a new engine and a restart-only directive restart each instance
// once, as a replica, although the acting daemon is killed at each step. A downgrade is then refused.
func TestClusterUpgradeLong(t *testing.T) {
	t.Parallel()
	c := newClusterUnderChange(t, "redis-8.8.0")
	_, done := c.startWriters("upgrade")
	c.watchAvailability()
	c.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelRestart, apply.LabelStart})
	c.waitDone(c.apply(fleet.OperationRollout, func(g *fleet.GroupSpec) { g.EngineVersion, g.Config = "8.8", fleet.Directives{"tcp-backlog": {"100"}} }))
	done()
	c.checkAllInterrupted(t)
	c.checkDirective("tcp-backlog", "100")
	c.checkVersion("redis_version:8.8.0")
	c.checkStarts(2, 2, 2, 2, 2, 2)
	if _, p := c.plan(func(g *fleet.GroupSpec) { g.EngineVersion = "" }); len(p.Refused) != 1 || !strings.Contains(p.Refused[0], "runs redis 8.8.0, whose data") {
		t.Errorf("the way back is refused with %q", p.Refused)
	}
}

// TestClusterEngineLong switches one node to Valkey and back, despite files that Redis cannot read,
// and then switches all nodes.
func TestClusterEngineLong(t *testing.T) {
	t.Parallel()
	c := newClusterUnderChange(t, "valkey-9.1.0")
	_, done := c.startWriters("engine")
	c.watchAvailability()
	valkey := func(g *fleet.GroupSpec) { g.Engine, g.EngineVersion = fleet.EngineValkey, "9.1" }
	id := c.apply(fleet.OperationRollout, valkey)
	c.waitOperation(id, func(op fleet.Operation) bool { return op.Phase == fleet.OperationWaves })
	back := c.apply(fleet.OperationRollout, func(g *fleet.GroupSpec) { g.Engine, g.EngineVersion = fleet.EngineRedis, "" })
	c.waitDone(back)
	c.checkVersion("redis_version:" + enginetest.Installed(t).Version.String())
	c.checkStarts(1, 1, 1, 1, 3, 3)
	c.waitDone(c.apply(fleet.OperationRollout, valkey))
	done()
	c.checkVersion("valkey_version:9.1.0")
	c.checkStarts(2, 2, 2, 2, 4, 4)
}

// TestClusterRemoveLong corrects a cluster that cannot form because a port is in use. It then
// removes the cluster, recreates it with all its data, and recreates it empty after a purge.
func TestClusterRemoveLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	c := &clusterUnderChange{interruptedRun: newInterruptedRun(f, nil), t: t}
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(f.Host(2), "7001"))
	errtest.Must(t, err)
	defer taken.Close()
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(3, func(g *fleet.GroupSpec) { g.Port = 7000 })})
	c.start(3)
	f.WaitFor(servingTimeout, "the port is in use", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, "in use") })
	waittest.For(t, servingTimeout, "the others run, and their masters have written", func() bool {
		return 2 <= len(slices.DeleteFunc(f.Cluster().Servers, func(i *health.Instance) bool { return !i.Up || i.Report.Redis.ProbeSeen == "" }))
	})
	c.waitDone(correctSpec(t, f, f.ClusterSpec(3, nil)))

	kept, was := fillCluster(t, f, 300), f.Cluster()
	kept()
	done := func(op fleet.Operation) bool { return op.Phase == fleet.OperationDone && !op.Refused }
	c.waitOperation(removeGroup(t, f), done)
	waittest.For(t, servingTimeout, "nothing is left but its data", func() bool {
		state := f.state(t)
		return len(state.Services) == 0 && !state.Has("main") && len(state.NodesWithLeftovers("main")) == 3
	})
	keys := 0
	for _, s := range was.Shards {
		logs, _ := filepath.Glob(filepath.Join(clusterInstanceDir(f, s.Master), "appendonlydir", "*.incr.aof"))
		for _, path := range logs {
			text, _ := os.ReadFile(path)
			keys += strings.Count(string(text), "kept-")
		}
	}
	if keys != 300 {
		t.Errorf("the masters' directories keep %d of 300 keys", keys)
	}
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(3, nil)})
	c.waitVerified()
	kept()
	c.waitOperation(removeGroup(t, f), done)
	waittest.For(t, servingTimeout, "its directories are released", func() bool { return !f.state(t).Has("main") })
	c.waitOperation(c.submit(fleet.OperationPurge), done)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(3, nil)})
	c.waitVerified()
	if n, err := clusterClient(t, f).Exists(t.Context(), "kept-0").Result(); n != 0 || err != nil {
		t.Errorf("the new cluster has a key of the old one: %v", err)
	}
}
