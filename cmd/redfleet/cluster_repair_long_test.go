//go:build long

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin/ops"
	machine "github.com/redfleet/redfleet/agent/drill"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// faultyNode is a test cluster with helpers to damage and repair it.
type faultyNode struct {
	*fleettest.Fleet
	t      *testing.T
	consul string
	agents map[string]*fleettest.Daemon
}

func newFaultyLab(t *testing.T, nodes int) *faultyNode {
	t.Helper()
	_, addr := fleettest.StandIn(t)
	n := &faultyNode{Fleet: fleettest.New(t, &fleettest.Nets{}, addr), t: t, consul: addr, agents: map[string]*fleettest.Daemon{}}
	n.Apply(fleet.SpecRecord{Spec: n.ClusterSpec(nodes, nil)})
	n.StartCoordinator(1, nil)
	for i := 1; i <= nodes; i++ {
		n.agents[fmt.Sprint("n", i)] = n.StartAgent(i, nil)
	}
	n.well()
	return n
}

func (n *faultyNode) run(line string, more ...string) outcome {
	o := redfleet(n.t, append(append(strings.Fields(line), more...), "--consul", n.consul, "--fleet", n.Name)...)
	n.t.Logf("$ redfleet %s: %d\n%s%s", line, o.code, o.stderr, o.stdout)
	return o
}

func (n *faultyNode) well() {
	n.t.Helper()
	redfleet(n.t, "verify", "--wait", "--consul", n.consul, "--fleet", n.Name).want(n.t, exitGood, "", "")
}

func newFaultyNode(node string) int { return int(node[1] - '0') }

// do sends commands to i over one connection and returns the last reply.
func (n *faultyNode) do(i *health.Instance, lines ...string) (reply any) {
	n.t.Helper()
	client := goredis.NewClient(&goredis.Options{Addr: i.Addr.String(), Password: n.Password(), PoolSize: 1})
	defer func() { _ = client.Close() }()
	for _, line := range lines {
		var words []any
		for _, word := range strings.Fields(line) {
			words = append(words, word)
		}
		var err error
		if reply, err = client.Do(n.t.Context(), words...).Result(); err != nil {
			n.t.Fatalf("%s: %v", line, err)
		}
	}
	return reply
}

// off simulates the loss of the instances' nodes.
func (n *faultyNode) off(all ...*health.Instance) {
	n.t.Helper()
	for _, i := range all {
		_ = n.agents[i.Node].Stop()
	}
	for _, i := range all {
		errtest.Must(n.t, n.Units(newFaultyNode(i.Node)).Kill(n.t.Context(), i.Report.ID))
	}
}

// offers waits until cluster repair suggests all flags.
func (n *faultyNode) offers(flags ...string) {
	n.t.Helper()
	waittest.For(n.t, waittest.Limit, fmt.Sprintf("cluster repair suggests %q", flags), func() bool {
		o := n.run("cluster repair main")
		return o.code == exitPending && !slices.ContainsFunc(flags, func(flag string) bool { return !strings.Contains(o.stdout, "  "+flag) })
	})
}

func (n *faultyNode) has(i *health.Instance, key, value string) {
	n.t.Helper()
	n.WaitFor(time.Minute, "serving", func(fleet.Assessment) bool { _, ok, _ := n.At(i.Addr).Cluster(n.t.Context()); return ok })
	if got := n.do(i, "GET "+key); got != value {
		n.t.Errorf("%s is %v, and not %s", key, got, value)
	}
}

// TestClusterChoicesLong covers each repair option that can lose data. Hash tags b, c and a map to
// shards 1, 2 and 3.
func TestClusterChoicesLong(t *testing.T) {
	t.Parallel()
	n := newFaultyLab(t, 6)
	s := n.Cluster().Shards
	name := func(i *health.Instance) string { return fleet.ShardMember{Node: i.Node, Port: i.Addr.Port}.Name() }
	n.run("cluster repair main").want(t, exitGood, "each slot of main has one owner", "")
	n.run("cluster repair main --give-up 7").want(t, exitUsage, "", "it has 1, 2, 3")
	n.run("cluster repair main --promote n9").want(t, exitUsage, "", "NODE:PORT")
	n.run("cluster repair main --forget abc").want(t, exitUsage, "", "non-member instances")

	for keep, value := range map[int]string{1: "owner", 2: "other"} {
		n.do(s[0].Master, "SET {b}twice owner", "SET {b}own 1")
		n.do(s[1].Master, fmt.Sprintf("CLUSTER SETSLOT %d IMPORTING %s", fleet.SlotOf("b"), s[0].Master.ID), "ASKING", "SET {b}twice other", "ASKING", "SET {b}"+value+" 1")
		n.offers("--keep 1", "--keep 2")
		n.run("cluster repair main --keep 3 --yes").want(t, exitOther, "", "--keep 3 does not apply")
		n.run(fmt.Sprint("cluster repair main --keep ", keep)).want(t, exitPending, "", "--yes")
		n.run(fmt.Sprint("cluster repair main --yes --keep ", keep)).want(t, exitGood, "and stored them on", "loses the values")
		n.has(s[0].Master, "{b}twice", value)
		n.has(s[0].Master, "{b}own", "1")
		n.has(s[0].Master, "{b}"+value, "1")
	}

	stranger, dir := fleet.Addr{Host: n.Host(9), Port: 6379}, t.TempDir()
	conf := fmt.Appendf(nil, "bind %s\nbind-source-addr %[1]s\ndir %s\ncluster-enabled yes\nprotected-mode no\n", stranger.Host, dir)
	id := redistest.Start(t, redistest.Write(t, dir, "stranger.conf", conf), stranger.String(), "").Do("CLUSTER", "MYID").(string)[:8]
	n.do(s[0].Master, fmt.Sprintf("CLUSTER MEET %s %d", stranger.Host, stranger.Port))
	n.offers("--forget " + id)
	// --forget looks the ID up in the agents' reports.
	n.WaitFor(time.Minute, "the stranger reported", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, id) })
	n.run("cluster repair main --yes --forget "+id).want(t, exitGood, "removed it from all node tables", "")
	n.well()

	n.do(s[0].Master, "SET b 1", "WAIT 1 2000")
	n.do(s[1].Master, "SET c 2", "WAIT 1 2000")
	n.off(s[0].Master, s[1].Master)
	promote := []string{"--promote " + name(s[0].Servers[1]), "--promote " + name(s[1].Servers[1])}
	n.offers(promote...)
	n.run("cluster repair main --give-up 1 --yes").want(t, exitOther, "", "does not apply to any current problem")
	n.run("cluster repair main --yes "+strings.Join(promote, " ")).want(t, exitGood, "was promoted without an election", "")
	n.has(s[0].Servers[1], "b", "1")
	n.has(s[1].Servers[1], "c", "2")

	n.off(s[1].Servers[1])
	n.offers("--give-up 2")
	var report ops.RepairResult
	if o := n.run("cluster repair main --give-up 2 --yes -o json"); json.Unmarshal([]byte(o.stdout), &report) != nil || o.code != exitGood || len(report.Repaired) == 0 {
		t.Fatalf("%+v", o)
	}
	n.has(s[0].Servers[1], "b", "1")
	n.do(s[0].Servers[1], "SET c new")

	for _, i := range []*health.Instance{s[0].Master, s[1].Servers[1], s[1].Master} {
		n.StartAgent(newFaultyNode(i.Node), nil)
	}
	n.WaitFor(time.Minute, "all back, with no slot open", func(a fleet.Assessment) bool {
		return len(health.Live(n.Cluster().Servers)) == 6 && n.run("cluster repair main --keep 1 --yes").code == exitGood
	})
	n.has(s[0].Servers[1], "c", "new")
	n.has(s[0].Servers[1], "b", "1")
	n.well()
}

// TestClusterMaintenanceLong runs failover, drain, undrain and drills on three nodes with two
// instances each.
func TestClusterMaintenanceLong(t *testing.T) {
	t.Parallel()
	n := newFaultyLab(t, 3)
	n.run("failover main").want(t, exitUsage, "", "--shard N")
	n.run("failover main --shard 4").want(t, exitUsage, "", "it has 1, 2, 3")
	n.run("failover main --shard 1 --all").want(t, exitUsage, "", "not both")
	n.run("failover main --shard 1 --to n3 --yes").want(t, exitOther, "", "it has no replica at n3")
	n.run("failover main --shard 1 --to n1").want(t, exitGood, "no master needs to move", "")
	n.run("failover main --shard 1").want(t, exitPending, "", "shard 1: from n1:6379 to n2:6380")

	n.run("drain n1").want(t, exitGood, "n1 is safe to shut down; masters moved: shards of main", "")
	n.run("drain n2").want(t, exitOther, "", "already drained: n1")
	n.run("failover main --shard 1 --to n1 --yes").want(t, exitOther, "", "n1 is drained")
	n.run("undrain n1").want(t, exitGood, "is back in service", "")
	n.well()
	n.WaitFor(time.Minute, "at rest", func(fleet.Assessment) bool {
		return !strings.Contains(n.run("operations -o json").stdout, string(fleet.OperationShardFailover))
	})

	n.run("drill kill main --key", n.KeyFile()).want(t, exitUsage, "", "--shard N")
	asked := filepath.Join(t.TempDir(), "asked")
	if err := os.WriteFile(asked+".sh", []byte(`echo "$@" >`+asked+".new; mv "+asked+".new "+asked), 0o600); err != nil {
		t.Fatal(err)
	}
	var handover sync.WaitGroup
	handover.Go(func() {
		var output []byte
		if err := waittest.Poll(t.Context(), waittest.Limit, func() (err error) { output, err = os.ReadFile(asked); return err }); err != nil {
			t.Error(err)
			return
		}
		cfg := n.AgentConfig(newFaultyNode(string(output)))
		g, err := machine.Instance(cfg, "main", 2)
		if err == nil {
			_, err = machine.Kill(t.Context(), cfg, g, effect.New(nil))
		}
		if err != nil || !strings.Contains(string(output), "drill act kill main --yes --shard 2") {
			t.Errorf("%s: %v", output, err)
		}
	})
	n.run("drill kill main --shard 2 --yes --key", n.KeyFile(), "--via", "sh "+asked+".sh {node}").want(t, exitGood, "healthy again", "")
	handover.Wait()
	n.WaitFor(time.Minute, "at rest", func(fleet.Assessment) bool {
		return !strings.Contains(n.run("operations -o json").stdout, string(fleet.OperationShardFailover))
	})

	var report drill.Report
	o := n.run("drill failover main --shard 3 --yes -o json --key", n.KeyFile())
	if json.Unmarshal([]byte(o.stdout), &report) != nil || o.code != exitGood || report.Shard != 3 || report.Lost > 0 || report.Acknowledged == 0 || report.MasterAfter == report.MasterBefore {
		t.Errorf("%+v", o)
	}
	n.run("failover main --all --yes").want(t, exitGood, "the master of shard 3 moved", "")
}
