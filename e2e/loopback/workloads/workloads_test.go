//go:build long

package workloads

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/testmodule"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// scenario is a workload on a group with these lines in its spec.
type scenario struct {
	name   string
	engine engine
	spec   string
	run    func(*group)
}

const (
	fast        = "durability = 'fast'\n"
	synchronous = "durability = 'synchronous'\n"
	// withModule loads a model of RedisBloom, whose commands all fail and are replicated anyway.
	withModule = "modules = ['redisbloom']\n"
	// resync keeps those failures from stopping the replicas of a synchronous group.
	resync = "on_replica_error = 'resync'\n"
	// cluster has three shards of two servers.
	cluster = "topology = 'cluster'\ninstances = 2\n"
	// dataUser is the user of the clients, if the group has it.
	dataUser = "user = [{ name = 'data', commands = ['+@read', '+@write'], keys = ['~*'] }]\n"
)

func scenarios(seeds []uint64) (all []scenario) {
	generated := func(name string, e engine, spec string, change func(*group)) {
		for _, seed := range seeds {
			all = append(all, scenario{fmt.Sprint(name, "/seed ", seed), e, spec,
				func(g *group) { g.runGenerated(seed, change) }})
		}
	}
	if !fleettest.Full() {
		generated("fast", redis88, fast+withModule, (*group).mustRestart)
		return all
	}
	all = []scenario{
		{"reservations", redis74, fast, (*group).runReservations},
		{"reservations", redis88, synchronous, (*group).runReservations},
		{"reservations", valkey91, synchronous, (*group).runReservations},
	}
	generated("synchronous with a module", redis88, synchronous+withModule+resync, (*group).mustRestart)
	generated("data user", redis70, synchronous+dataUser, (*group).mustRestart)
	generated("cluster", valkey91, cluster, (*group).reshard)
	for _, e := range engines {
		generated("fast", e, fast+withModule, (*group).mustRestart)
		generated("synchronous", e, synchronous, (*group).mustRestart)
		generated("cluster with a data user", e, cluster+dataUser, (*group).reshard)
	}
	return all
}

// totals sums up the scenarios, which run in parallel.
type totals struct {
	sync.Mutex
	engines                      map[engine]bool
	commands, exits, differences int
}

// TestWorkloadsLong runs one scenario, or all if REDFLEET_FULL is set.
//
//suite:ci
func TestWorkloadsLong(t *testing.T) {
	modules := t.TempDir()
	_, err := testmodule.Build(t.Context(), modules, "redisbloom")
	errtest.Must(t, err)
	nets, sum := new(fleettest.Nets), &totals{engines: map[engine]bool{}}
	t.Cleanup(func() {
		fmt.Printf("workloads engines=%d commands=%d exits=%d differences=%d\n",
			len(sum.engines), sum.commands, sum.exits, sum.differences)
	})
	for _, s := range scenarios(seedsOf(t)) {
		t.Run(string(s.engine)+"/"+s.name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, nets.Take(t), modules, s)
			s.run(g)
			g.finish(sum)
		})
	}
}

// group is the group "app" in a lab, with clients at the first node's proxy.
type group struct {
	*fleettest.CLI
	*clients
	application
	t                 *testing.T
	network, password string
	// logged is the length of each server's log before the workload, by path.
	logged map[string]int
	// repaired is set once the test has asked for a full sync.
	repaired bool
}

func startGroup(t *testing.T, network, modules string, s scenario) *group {
	app := application{s.engine, strings.Contains(s.spec, cluster), strings.Contains(s.spec, dataUser)}
	g := &group{t: t, application: app, network: network, logged: map[string]int{}}
	if !g.cluster {
		s.spec += "sentinel = { port = 26380, down_after = '30s' }"
	} else {
		s.spec += "cluster = { node_timeout = '30s' }"
	}
	g.CLI, _ = fleettest.StartLab(t, network, "--proxy", "--redis-server", s.engine.binary(t), "--down-after", "30s",
		"--timeout", limit.String())
	if strings.Contains(s.spec, withModule) {
		g.installModules(modules)
	}
	g.AppendFile("spec.toml", fmt.Sprintf("[[group]]\nname = 'app'\nnodes = ['n1', 'n2', 'n3']\nport = 6380\n"+
		"engine = %q\n%s", s.engine.family(), s.spec))
	waittest.NoError(t, limit, func() error { // until the agents have reported their modules
		plan := g.Try("plan", "spec.toml")
		return fleettest.Expect(!plan.Contains("does not have the module"), "%s", plan)
	})
	g.Run("apply", "spec.toml", "--yes", "--wait", "--timeout", limit.String())
	g.Run("verify", "--wait", "--timeout", limit.String())
	g.password = g.Run("credentials", "show", "app")
	proxy := &server{endpoint: g.proxy()}
	waittest.For(t, limit, "the proxy serves the group", proxy.answers)
	if g.dataOnly {
		proxy.user, proxy.password = "data", g.Run("credentials", "show", "app", "--user", "data")
	}
	g.clients = newClients(t, proxy.endpoint, 25*time.Millisecond)
	logs, _ := filepath.Glob(filepath.Join(g.WorkDir, "n?", "data", "redis-app-*", "redis.log"))
	if len(logs) < 3 {
		t.Fatalf("found only these logs: %q", logs)
	}
	for _, path := range logs {
		g.logged[path] = len(fleettest.ReadFile(t, path))
	}
	return g
}

func (g *group) proxy() endpoint { return endpoint{addr: g.network + "11:7380", password: g.password} }

// installModules restarts the agents with dir as their modules_dir.
func (g *group) installModules(dir string) {
	for _, node := range []string{"n1", "n2", "n3"} {
		settings := filepath.Join(node, "agent.toml")
		g.Run("lab", "kill", node, "--only", "agent")
		others := fleettest.ReadFile(g.t, filepath.Join(g.WorkDir, settings))
		g.WriteFile(settings, fmt.Sprintf("modules_dir = %q\n%s", dir, others))
		g.Run("lab", "start", node)
	}
}

// servers connects directly to the group's servers.
func (g *group) servers() (master *conn, replicas []*conn) {
	waittest.For(g.t, limit, "the group has a master and two replicas", func() bool {
		master, replicas = nil, nil
		for i := range 3 {
			s := &server{endpoint: endpoint{addr: fmt.Sprintf("%s1%d:6380", g.network, i+1), password: g.password}}
			if !s.answers() {
				return false
			}
			if c := s.connect(g.t); c.info(g.t, "role") == "master" {
				master = c
			} else {
				replicas = append(replicas, c)
			}
		}
		return len(replicas) == 2
	})
	return master, replicas
}

// restart runs a rolling restart without the gates that measure the host, or the errors that the clients intend.
func (g *group) restart() fleettest.Result {
	return g.Try("restart", "app", "--yes", "--wait", "--soak", "1s", "--deadline", limit.String(),
		"--timeout", (2 * limit).String(), "--skip-gate", "fsync,latency,disk,memory,errors")
}

func (g *group) mustRestart() {
	if result := g.restart(); result.Code != 0 {
		g.t.Error(result)
	}
}

// runGenerated makes a change while the clients send generated commands.
func (g *group) runGenerated(seed uint64, change func(*group)) {
	g.generate(seed, g.application, readTable(g.t, g.shards()[0].master))
	if !g.dataOnly {
		g.provokeExtraReplies()
	}
	g.await(2000)
	change(g)
	g.await(2000)
}

// runReservations meets the bug late-hpersist on purpose. The rollout must lose no confirmed field, so on an affected
// engine it has to stop until the replicas are repaired.
func (g *group) runReservations() {
	stop := g.reserve("orders")
	g.await(100)
	result := g.restart()
	confirmed := stop()
	if result.Code != 0 {
		if !slices.Contains(g.engine.bugs(), "late-hpersist") || !result.Contains("HPERSIST") {
			g.t.Fatal(result)
		}
		g.checkLogs(false)
		g.repaired = true
		g.Run("compare", "app", "--repair", "--yes")
		g.Run("operations", "resume")
		waittest.For(g.t, limit, "the rollout finishes", func() bool {
			var list struct{ Operations []any }
			g.JSON(&list, "operations")
			return len(list.Operations) == 0
		})
	}
	master, _ := g.servers()
	kept := list(master.do(g.t, "HKEYS", "orders"))
	lost := slices.DeleteFunc(slices.Clone(confirmed), func(f string) bool { return slices.Contains(kept, any(f)) })
	if len(lost) > 0 || len(confirmed) == 0 {
		g.t.Errorf("%d of %d confirmed fields are lost", len(lost), len(confirmed))
	}
}

// checkLogs fails the test if a server has synced in full or has started more often than planned. It returns the number
// of such starts.
func (g *group) checkLogs(finished bool) (exits int) {
	planned := 1
	if g.cluster { // it is only resharded
		planned = 0
	}
	for path, from := range g.logged {
		log := fleettest.ReadFile(g.t, path)[from:]
		starts, syncs := countStartsAndSyncs(log)
		if starts > planned || finished && starts < planned || syncs > 0 {
			g.t.Errorf("%s shows %d starts and %d full syncs, want %d and 0", path, starts, syncs, planned)
			if os.Getenv("REDFLEET_SHOW") != "" {
				g.t.Log(log)
			}
		}
		exits += max(0, starts-planned)
	}
	return exits
}

// countStartsAndSyncs reads a server's log, because INFO forgets both at each start.
func countStartsAndSyncs(log string) (starts, fullSyncs int) {
	return strings.Count(log, " is starting oO0Oo"), strings.Count(log, "REPLICA sync: receiving ")
}

func TestLogShowsStartsAndFullSyncsLong(t *testing.T) {
	t.Parallel()
	for _, e := range engines {
		p := startPair(t, e, "logfile server.log")
		p.restartReplica(func() { p.write("SET k v") })
		awaitReplica(t, p.master, p.replica)
		log := fleettest.ReadFile(t, filepath.Join(filepath.Dir(p.replicaServer.conf), "server.log"))
		if starts, syncs := countStartsAndSyncs(log); starts != 2 || syncs != 1 {
			t.Errorf("%s: counted %d starts and %d full syncs, want 2 and 1 in:\n%s", e, starts, syncs, log)
		}
	}
}

func (g *group) finish(sum *totals) {
	g.stop()
	differences, exits := 0, 0
	for _, sh := range g.shards() {
		for _, replica := range sh.replicas {
			differences += g.reportDifferences(g.engine, sh.master, replica)
		}
	}
	if !g.repaired {
		exits = g.checkLogs(true)
	}
	sum.Lock()
	defer sum.Unlock()
	sum.engines[g.engine] = true
	sum.commands += int(g.commands.Load())
	sum.exits += exits
	sum.differences += differences
}
