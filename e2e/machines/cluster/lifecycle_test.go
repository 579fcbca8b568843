//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// nodeTimeout is short because a shard cannot fail over again for four node timeouts (hazard R4).
const nodeTimeout = 2 * time.Second

// step is a subtest that starts with a verified cluster and must leave it able to recover
// automatically.
type step struct {
	name string
	test func(context.Context, *testing.T, *machinetest.Cluster)
}

func TestSixNodes(t *testing.T) {
	ctx := machinetest.Context(t, 8*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Nodes: 6})
	f.Install(ctx, t)
	runSteps(ctx, t, f, step{"each master is killed", eachKilled},
		step{"a master is cut off with some clients", partitionMaster(nodeTimeout)})
}

func TestThreeNodesWithTwoInstances(t *testing.T) {
	ctx := machinetest.Context(t, 8*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{})
	f.Install(ctx, t)
	t.Run("preflight", func(t *testing.T) { testPreflight(ctx, t, f) })
	runSteps(ctx, t, f, step{"each master is killed", eachKilled},
		step{"one machine loses its power", losesPower(0)}, step{"then another", losesPower(1)},
		step{"all boot without Consul and without an agent", bootWithoutDaemons})
}

// runSteps creates the cluster and runs the steps. After each step, every slot must have its key and
// accept a write.
func runSteps(ctx context.Context, t *testing.T, f *machinetest.Fleet, steps ...step) {
	c := create(ctx, t, f, nodeTimeout)
	for _, s := range steps {
		if !t.Run(s.name, func(t *testing.T) {
			s.test(ctx, t, c)
			waitSpread(ctx, t, c)
			c.Fill(ctx, t)
		}) {
			return // later steps depend on this one
		}
	}
}

func create(ctx context.Context, t *testing.T, f *machinetest.Fleet, timeout time.Duration) *machinetest.Cluster {
	t.Helper()
	f.Join(ctx, t)
	began := time.Now()
	c := f.CreateCluster(ctx, t, fmt.Sprintf("[group.cluster]\nnode_timeout = \"%s\"\n", timeout))
	t.Logf("from apply to verified: %.1f s", time.Since(began).Seconds())
	waitSpread(ctx, t, c)
	for _, i := range slices.Concat(c.Shards...) {
		if machinetest.Unit(ctx, t, i.Node, i.Unit()).PID == 0 {
			t.Fatalf("%s does not run under %s", i, i.Unit())
		}
	}
	c.Fill(ctx, t)
	return c
}

// waitSpread waits until the cluster is verified and status shows the actual masters. The masters must
// be on three nodes, each apart from its replica.
func waitSpread(ctx context.Context, t *testing.T, c *machinetest.Cluster) {
	t.Helper()
	waittest.For(t, machinetest.ServingLimit, "status names the masters that there are", func() bool {
		c.WaitVerified(ctx, t)
		return slices.EqualFunc(c.Masters(ctx, t), c.Shards, func(master machinetest.ClusterInstance, members []machinetest.ClusterInstance) bool {
			return master == members[0]
		})
	})
	on := map[*machine.Node]bool{}
	for _, members := range c.Shards {
		on[members[0].Node] = true
		if len(members) != 2 || members[0].Node == members[1].Node {
			t.Fatalf("a shard is %v", members)
		}
	}
	if len(on) != 3 {
		t.Fatalf("the masters are not on three machines: %v", c.Shards)
	}
}

func eachKilled(ctx context.Context, t *testing.T, c *machinetest.Cluster) {
	for i := range c.Shards {
		old, began := c.Shards[i][0], time.Now()
		failover := c.KillMaster(ctx, t, i)
		rejoin := time.Since(began)
		waitSpread(ctx, t, c)
		fmt.Printf("cluster_kill nodes=%d shard=%d failover_s=%.2f rejoin_s=%.2f spread_s=%.2f\n",
			len(c.Nodes), i+1, failover.Seconds(), rejoin.Seconds(), time.Since(began).Seconds())
		if output := machinetest.BootJournal(ctx, t, old.Node, old.Unit()); !strings.Contains(output, "by the rule follow") {
			t.Errorf("the fence of %s did not make it a replica:\n%s", old, output)
		}
		c.Fill(ctx, t)
	}
}

// losesPower returns a step that checks that all slots are served while a node is off, and that
// those writes survive its return.
func losesPower(node int) func(context.Context, *testing.T, *machinetest.Cluster) {
	return func(ctx context.Context, t *testing.T, c *machinetest.Cluster) {
		n := c.Nodes[node]
		errtest.Must(t, n.PowerOff(ctx))
		off := time.Now()
		c.Masters(ctx, t)
		failover := time.Since(off)
		c.Fill(ctx, t)
		on := time.Now()
		errtest.Must(t, n.BootAgain(ctx))
		waitSpread(ctx, t, c)
		fmt.Printf("cluster_power node=%s failover_s=%.2f on_to_spread_s=%.2f\n", n.Name, failover.Seconds(), time.Since(on).Seconds())
	}
}

// bootWithoutDaemons checks that the cluster boots with only systemd and the fence (promise fail-static).
func bootWithoutDaemons(ctx context.Context, t *testing.T, c *machinetest.Cluster) {
	errtest.Must(t, machinetest.DisableDaemonsAndPowerOff(ctx, c.Nodes))
	began := time.Now()
	c.Each(t, c.Nodes, func(n *machine.Node) error { return n.BootAgain(ctx) })
	c.Masters(ctx, t)
	fmt.Printf("cluster_dark on_to_whole_s=%.2f\n", time.Since(began).Seconds())
	c.Fill(ctx, t)
	errtest.Must(t, machinetest.EnableDaemons(ctx, c.Nodes))
}
