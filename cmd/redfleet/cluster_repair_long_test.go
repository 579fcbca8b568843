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

	"github.com/redfleet/redfleet/admin"
	machine "github.com/redfleet/redfleet/agent/drill"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// ailing is a test cluster with helpers to damage and repair it.
type ailing struct {
	*fleettest.Fleet
	t      *testing.T
	consul string
	agents map[string]*fleettest.Daemon
}

func newAiling(t *testing.T, nodes int) *ailing {
	t.Helper()
	_, addr := fleettest.StandIn(t)
	c := &ailing{Fleet: fleettest.New(t, &fleettest.Nets{}, addr), t: t, consul: addr, agents: map[string]*fleettest.Daemon{}}
	c.Apply(fleet.SpecRecord{Spec: c.ClusterSpec(nodes, nil)})
	c.StartCoordinator(1, nil)
	for i := 1; i <= nodes; i++ {
		c.agents[fmt.Sprint("n", i)] = c.StartAgent(i, nil)
	}
	c.well()
	return c
}

func (c *ailing) run(line string, more ...string) outcome {
	o := redfleet(c.t, append(append(strings.Fields(line), more...), "--consul", c.consul, "--fleet", c.Name)...)
	c.t.Logf("$ redfleet %s: %d\n%s%s", line, o.code, o.stderr, o.stdout)
	return o
}

func (c *ailing) well() {
	c.t.Helper()
	redfleet(c.t, "verify", "--wait", "--consul", c.consul, "--fleet", c.Name).want(c.t, exitGood, "", "")
}

func ailingNode(node string) int { return int(node[1] - '0') }

// do sends commands to i over one connection and returns the last reply.
func (c *ailing) do(i *health.Instance, lines ...string) (reply any) {
	c.t.Helper()
	client := goredis.NewClient(&goredis.Options{Addr: i.Addr.String(), Password: c.Password(), PoolSize: 1})
	defer func() { _ = client.Close() }()
	for _, line := range lines {
		var words []any
		for _, word := range strings.Fields(line) {
			words = append(words, word)
		}
		var err error
		if reply, err = client.Do(c.t.Context(), words...).Result(); err != nil {
			c.t.Fatalf("%s: %v", line, err)
		}
	}
	return reply
}

// off simulates the loss of the instances' nodes.
func (c *ailing) off(all ...*health.Instance) {
	c.t.Helper()
	for _, i := range all {
		_ = c.agents[i.Node].Stop()
	}
	for _, i := range all {
		must(c.t, c.Units(ailingNode(i.Node)).Kill(c.t.Context(), i.Report.ID))
	}
}

// offers waits until cluster repair suggests all flags.
func (c *ailing) offers(flags ...string) {
	c.t.Helper()
	waittest.For(c.t, waittest.Limit, fmt.Sprintf("cluster repair suggests %q", flags), func() bool {
		o := c.run("cluster repair main")
		return o.code == exitPending && !slices.ContainsFunc(flags, func(flag string) bool { return !strings.Contains(o.stdout, "  "+flag) })
	})
}

func (c *ailing) has(i *health.Instance, key, value string) {
	c.t.Helper()
	c.WaitFor(time.Minute, "serving", func(fleet.Assessment) bool { _, ok, _ := c.At(i.Addr).Cluster(c.t.Context()); return ok })
	if got := c.do(i, "GET "+key); got != value {
		c.t.Errorf("%s is %v, and not %s", key, got, value)
	}
}

// TestClusterChoicesLong covers each repair option that can lose data. Hash tags b, c and a map to
// shards 1, 2 and 3.
func TestClusterChoicesLong(t *testing.T) {
	t.Parallel()
	c := newAiling(t, 6)
	s := c.Cluster().Shards
	name := func(i *health.Instance) string { return fleet.ShardMember{Node: i.Node, Port: i.Addr.Port}.Name() }
	c.run("cluster repair main").want(t, exitGood, "each slot of main has one owner", "")
	c.run("cluster repair main --give-up 7").want(t, exitUsage, "", "it has 1, 2, 3")
	c.run("cluster repair main --promote n9").want(t, exitUsage, "", "NODE:PORT")
	c.run("cluster repair main --forget abc").want(t, exitUsage, "", "non-member instances")

	for keep, value := range map[int]string{1: "owner", 2: "other"} {
		c.do(s[0].Master, "SET {b}twice owner", "SET {b}own 1")
		c.do(s[1].Master, fmt.Sprintf("CLUSTER SETSLOT %d IMPORTING %s", fleet.SlotOf("b"), s[0].Master.ID), "ASKING", "SET {b}twice other", "ASKING", "SET {b}"+value+" 1")
		c.offers("--keep 1", "--keep 2")
		c.run("cluster repair main --keep 3 --yes").want(t, exitOther, "", "--keep 3 does not apply")
		c.run(fmt.Sprint("cluster repair main --keep ", keep)).want(t, exitPending, "", "--yes")
		c.run(fmt.Sprint("cluster repair main --yes --keep ", keep)).want(t, exitGood, "and stored them on", "loses the values")
		c.has(s[0].Master, "{b}twice", value)
		c.has(s[0].Master, "{b}own", "1")
		c.has(s[0].Master, "{b}"+value, "1")
	}

	stranger, dir := fleet.Addr{Host: c.Host(9), Port: 6379}, t.TempDir()
	conf := fmt.Appendf(nil, "bind %s\nbind-source-addr %[1]s\ndir %s\ncluster-enabled yes\nprotected-mode no\n", stranger.Host, dir)
	id := redistest.Start(t, redistest.Write(t, dir, "stranger.conf", conf), stranger.String(), "").Do("CLUSTER", "MYID").(string)[:8]
	c.do(s[0].Master, fmt.Sprintf("CLUSTER MEET %s %d", stranger.Host, stranger.Port))
	c.offers("--forget " + id)
	// --forget looks the ID up in the agents' reports.
	c.WaitFor(time.Minute, "the stranger reported", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, id) })
	c.run("cluster repair main --yes --forget "+id).want(t, exitGood, "removed it from all node tables", "")
	c.well()

	c.do(s[0].Master, "SET b 1", "WAIT 1 2000")
	c.do(s[1].Master, "SET c 2", "WAIT 1 2000")
	c.off(s[0].Master, s[1].Master)
	promote := []string{"--promote " + name(s[0].Servers[1]), "--promote " + name(s[1].Servers[1])}
	c.offers(promote...)
	c.run("cluster repair main --give-up 1 --yes").want(t, exitOther, "", "does not apply to any current problem")
	c.run("cluster repair main --yes "+strings.Join(promote, " ")).want(t, exitGood, "was promoted without an election", "")
	c.has(s[0].Servers[1], "b", "1")
	c.has(s[1].Servers[1], "c", "2")

	c.off(s[1].Servers[1])
	c.offers("--give-up 2")
	var report admin.RepairResult
	if o := c.run("cluster repair main --give-up 2 --yes -o json"); json.Unmarshal([]byte(o.stdout), &report) != nil || o.code != exitGood || len(report.Mended) == 0 {
		t.Fatalf("%+v", o)
	}
	c.has(s[0].Servers[1], "b", "1")
	c.do(s[0].Servers[1], "SET c new")

	for _, i := range []*health.Instance{s[0].Master, s[1].Servers[1], s[1].Master} {
		c.StartAgent(ailingNode(i.Node), nil)
	}
	c.WaitFor(time.Minute, "all back, with no slot open", func(a fleet.Assessment) bool {
		return len(health.Live(c.Cluster().Servers)) == 6 && c.run("cluster repair main --keep 1 --yes").code == exitGood
	})
	c.has(s[0].Servers[1], "c", "new")
	c.has(s[0].Servers[1], "b", "1")
	c.well()
}

// TestClusterMaintenanceLong runs failover, drain, undrain and drills on three nodes with two
// instances each.
func TestClusterMaintenanceLong(t *testing.T) {
	t.Parallel()
	c := newAiling(t, 3)
	c.run("failover main").want(t, exitUsage, "", "--shard N")
	c.run("failover main --shard 4").want(t, exitUsage, "", "it has 1, 2, 3")
	c.run("failover main --shard 1 --all").want(t, exitUsage, "", "not both")
	c.run("failover main --shard 1 --to n3 --yes").want(t, exitOther, "", "it has no replica at n3")
	c.run("failover main --shard 1 --to n1").want(t, exitGood, "no master needs to move", "")
	c.run("failover main --shard 1").want(t, exitPending, "", "shard 1: from n1:6379 to n2:6380")

	c.run("drain n1").want(t, exitGood, "n1 is safe to shut down; masters moved: shards of main", "")
	c.run("drain n2").want(t, exitOther, "", "already drained: n1")
	c.run("failover main --shard 1 --to n1 --yes").want(t, exitOther, "", "n1 is drained")
	c.run("undrain n1").want(t, exitGood, "is back in service", "")
	c.well()
	c.WaitFor(time.Minute, "at rest", func(fleet.Assessment) bool {
		return !strings.Contains(c.run("operations -o json").stdout, string(fleet.OperationShardFailover))
	})

	c.run("drill kill main --key", c.KeyFile()).want(t, exitUsage, "", "--shard N")
	asked := filepath.Join(t.TempDir(), "asked")
	if err := os.WriteFile(asked+".sh", []byte(`echo "$@" >`+asked+".new; mv "+asked+".new "+asked), 0o600); err != nil {
		t.Fatal(err)
	}
	var hand sync.WaitGroup
	hand.Go(func() {
		var said []byte
		if err := waittest.Poll(t.Context(), waittest.Limit, func() (err error) { said, err = os.ReadFile(asked); return err }); err != nil {
			t.Error(err)
			return
		}
		cfg := c.AgentConfig(ailingNode(string(said)))
		g, err := machine.Instance(cfg, "main", 2)
		if err == nil {
			_, err = machine.Kill(t.Context(), cfg, g, effect.New(nil))
		}
		if err != nil || !strings.Contains(string(said), "drill act kill main --yes --shard 2") {
			t.Errorf("%s: %v", said, err)
		}
	})
	c.run("drill kill main --shard 2 --yes --key", c.KeyFile(), "--via", "sh "+asked+".sh {node}").want(t, exitGood, "healthy again", "")
	hand.Wait()
	c.WaitFor(time.Minute, "at rest", func(fleet.Assessment) bool {
		return !strings.Contains(c.run("operations -o json").stdout, string(fleet.OperationShardFailover))
	})

	var report drill.Report
	o := c.run("drill failover main --shard 3 --yes -o json --key", c.KeyFile())
	if json.Unmarshal([]byte(o.stdout), &report) != nil || o.code != exitGood || report.Shard != 3 || report.Lost > 0 || report.Acknowledged == 0 || report.MasterAfter == report.MasterBefore {
		t.Errorf("%+v", o)
	}
	c.run("failover main --all --yes").want(t, exitGood, "the master of shard 3 moved", "")
}
