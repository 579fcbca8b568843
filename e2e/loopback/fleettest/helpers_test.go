package fleettest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// withoutFailover sets an unreachable quorum on the stopped sentinel of node n<i> until
// withFailover is called. Even on a slow host, a test can then see the fence wait for the failover.
func withoutFailover(t *testing.T, f *Fleet, i int) {
	t.Helper()
	path := filepath.Join(instanceDir(f, i, fleet.KindSentinel), "sentinel.conf")
	before := ReadFile(t, path)
	after := regexp.MustCompile(`(?m)^(sentinel monitor main \S+ 6379) 2$`).ReplaceAllString(before, "$1 9")
	if after == before {
		t.Fatalf("no line to be changed in:\n%s", redacted(before))
	}
	errtest.Must(t, os.WriteFile(path, []byte(after), 0o600))
}

func withFailover(t *testing.T, f *Fleet, nodes ...int) {
	t.Helper()
	for _, i := range nodes {
		if output := cli(t, f, i, sentinelPort, "SENTINEL SET main quorum 2"); strings.TrimSpace(output) != "OK\nOK" {
			t.Fatalf("the quorum of n%d: %s", i, output)
		}
	}
}

// newMaster returns the node at addr, which must not be old.
func newMaster(t *testing.T, f *Fleet, old int, addr fleet.Addr) int {
	t.Helper()
	for _, i := range others(old) {
		if addrOf(f, i) == addr {
			return i
		}
	}
	t.Fatalf("%v is none of the others' servers", addr)
	return 0
}

// redacted removes the passwords from conf, for failure messages.
func redacted(conf string) string {
	var b strings.Builder
	for line := range strings.Lines(conf) {
		if strings.Contains(line, "pass") || strings.Contains(line, "auth") || strings.HasPrefix(line, "user ") {
			line = redact(line) + "\n"
		}
		b.WriteString(line)
	}
	return b.String()
}

// The instances on each node.
const (
	redisID    fleet.InstanceID = "redis-main-6379"
	sentinelID fleet.InstanceID = "sentinel-main-26379"
)

// fenceOn runs the boot fence of node n<i>'s server.
func fenceOn(t *testing.T, f *Fleet, i int, wait time.Duration) (boot.Start, error) {
	t.Helper()
	return boot.Fence(t.Context(), boot.Options{
		Config: f.AgentConfig(i), Instance: redisID, Wait: wait,
		OnHeld: func(h boot.Held) { f.Logger(fmt.Sprintf("fence n%d", i)).Info(h.Error()) },
	})
}

// startUnit starts an instance as its unit would, without any agent.
func startUnit(t *testing.T, f *Fleet, i int, id fleet.InstanceID, args ...string) {
	t.Helper()
	server, err := exec.LookPath("redis-server")
	errtest.Must(t, err)
	dir := apply.Dir(f.AgentConfig(i).DataDir, id)
	conf := "redis.conf"
	if id == sentinelID {
		conf, args = "sentinel.conf", []string{"--sentinel"}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	err = f.Units(i).Start(ctx, fleet.Unit{
		Name: id, Dir: dir, Log: filepath.Join(dir, "boot.log"), Argv: append([]string{server, filepath.Join(dir, conf)}, args...),
	})
	errtest.Must(t, err)
}

// powerOffAll simulates a power loss: it stops all daemons and instances and keeps their files.
func powerOffAll(t *testing.T, f *Fleet) {
	t.Helper()
	f.stopDaemons(3)
	f.killAll()
}

// poweredOffFleet brings up a group with data, calls powerOffAll, and returns the fleet and its last master.
func poweredOffFleet(t *testing.T, downAfter time.Duration) (f *Fleet, master int) {
	t.Helper()
	f = bringUp(t, 3, func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(downAfter) })
	master = f.master(t)
	errtest.Must(t, f.Redis(master).Set(t.Context(), "kept", "yes"))
	waittest.For(t, servingTimeout, "every agent has seen the data", func() bool {
		for i := 1; i <= 3; i++ {
			b, _ := os.ReadFile(stateFile(f, i))
			if !strings.Contains(string(b), `"had_data": true`) || !strings.Contains(string(b), `"served": true`) {
				return false
			}
		}
		return true
	})
	for i := 1; i <= 3; i++ {
		waitPersisted(t, f, i)
	}
	powerOffAll(t, f)
	return f, master
}

// waitPersisted waits until the data of node n<i> is in its AOF and would survive a kill. The rewrite
// after the first sync can be late, and a slow fsync delays writes by 2 s.
func waitPersisted(t *testing.T, f *Fleet, i int) {
	t.Helper()
	waittest.For(t, servingTimeout, fmt.Sprintf("the data of n%d is in its append-only file", i), func() bool {
		info := cli(t, f, i, redisPort, "INFO persistence")
		return containsAll(info, "aof_enabled:1\r\n", "aof_rewrite_in_progress:0\r\n", "aof_rewrite_scheduled:0\r\n", "aof_last_bgrewrite_status:ok\r\n", "aof_buffer_length:0\r\n")
	})
}

func stateFile(f *Fleet, i int) string {
	return filepath.Join(f.AgentConfig(i).StateDir, "instances", string(redisID)+".json")
}

// addrOf returns the server address of node n<i>.
func addrOf(f *Fleet, i int) fleet.Addr { return fleet.Addr{Host: f.Host(i), Port: redisPort} }

// waitFenceHolds reruns the fence until it holds the server under one of the rules. Another rule can
// apply while peers are starting or take over 0.4 s to reply. The fence must never allow a start.
func waitFenceHolds(t *testing.T, f *Fleet, i int, rules ...string) {
	t.Helper()
	var held *boot.Held
	waittest.For(t, servingTimeout, fmt.Sprintf("n%d is held by the rule %s", i, strings.Join(rules, " or ")), func() bool {
		start, err := fenceOn(t, f, i, 0)
		if !errors.As(err, &held) || held.Reason == "" {
			t.Fatalf("the fence gave %v, %v, want it to hold the server by the rule %s", start, err, strings.Join(rules, " or "))
		}
		return slices.Contains(rules, held.Rule)
	})
}

// wantStart checks that the fence allowed a start under one of the rules, as a replica of follow or
// as master if follow is zero.
func wantStart(t *testing.T, start boot.Start, err error, follow fleet.Addr, rules ...string) {
	t.Helper()
	if err != nil || start.Follow != follow || !slices.Contains(rules, start.Rule) {
		t.Fatalf("the fence gave %v, %v; want a start following %q by the rule %s", start, err, follow, strings.Join(rules, " or "))
	}
}

// waitReplicated waits until the given servers have the data and the replicas are connected to master.
func waitReplicated(t *testing.T, f *Fleet, master int, replicas ...int) {
	t.Helper()
	for _, i := range append([]int{master}, replicas...) {
		r := f.Redis(i)
		waittest.For(t, failoverTimeout, fmt.Sprintf("n%d shows the data in its role", i), func() bool {
			got, _, err := r.Get(t.Context(), "kept")
			info, errInfo := r.Observe(t.Context())
			if errors.Join(err, errInfo) != nil || got != "yes" {
				return false
			}
			if i == master {
				return info.Role == fleet.RoleMaster
			}
			return info.Role == fleet.RoleReplica && info.LinkUp && info.Master == addrOf(f, master)
		})
	}
}

const (
	redisPort    = 6379
	sentinelPort = 26379
)

// cli runs redis-cli against node n<i> and fails the test if a command is rejected. It sends the
// password with AUTH on stdin, never in an argument or the environment (promise
// secrets-stay-secret).
func cli(t *testing.T, f *Fleet, i, port int, lines ...string) string {
	t.Helper()
	return cliWith(t, f, i, port, f.Password(), lines...)
}

// cliWith is like cli with an explicit password.
func cliWith(t *testing.T, f *Fleet, i, port int, password string, lines ...string) string {
	t.Helper()
	out := cliTry(t, f, i, port, password, lines...)
	for line := range strings.Lines(out) {
		for _, refused := range []string{"ERR ", "NOAUTH", "WRONGPASS", "NOPERM", "Could not connect", "AUTH failed"} {
			if strings.HasPrefix(line, refused) {
				t.Fatalf("redis-cli on n%d:%d with %q: %s", i, port, lines, out)
			}
		}
	}
	return out
}

// cliTry is like cliWith but allows error replies.
func cliTry(t *testing.T, f *Fleet, i, port int, password string, lines ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "redis-cli", "-h", f.Host(i), "-p", strconv.Itoa(port), "--no-auth-warning")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir()}
	cmd.Stdin = strings.NewReader(strings.Join(append([]string{"AUTH " + password}, lines...), "\n") + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli on n%d:%d with %q: %v\n%s", i, port, lines, err, out)
	}
	return string(out)
}

// instanceDir returns the directory of an instance on node n<i>.
func instanceDir(f *Fleet, i int, kind fleet.Kind) string {
	return apply.Dir(f.AgentConfig(i).DataDir, instanceID(kind))
}

// bringUpCluster starts a coordinator and n agents, and waits until their cluster serves.
func bringUpCluster(t *testing.T, n int, edit func(*fleet.GroupSpec)) *Fleet {
	t.Helper()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(n, edit)})
	f.startDaemons(n)
	f.WaitServing(servingTimeout)
	return f
}

// clusterClient returns a go-redis cluster client with default options.
func clusterClient(t *testing.T, f *Fleet) *goredis.ClusterClient {
	t.Helper()
	o := &goredis.ClusterOptions{Password: f.Password()}
	for _, i := range f.Cluster().Servers {
		o.Addrs = append(o.Addrs, i.Addr.String())
	}
	c := goredis.NewClusterClient(o)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// fillCluster writes n keys and waits for their replication. kept checks that they all still exist.
func fillCluster(t *testing.T, f *Fleet, n int) (kept func()) {
	t.Helper()
	c := clusterClient(t, f)
	_, err := c.Pipelined(t.Context(), func(p goredis.Pipeliner) error {
		for i := range n {
			p.Set(t.Context(), "kept-"+strconv.Itoa(i), i, 0)
		}
		return nil
	})
	errtest.Must(t, err)
	for _, s := range f.Cluster().Shards {
		errtest.Must(t, f.At(s.Master.Addr).Nudge(t.Context(), len(s.Servers)-1, 5*time.Second))
	}
	return func() {
		t.Helper()
		replies, err := clusterClient(t, f).Pipelined(t.Context(), func(p goredis.Pipeliner) error {
			for i := range n {
				p.Get(t.Context(), "kept-"+strconv.Itoa(i))
			}
			return nil
		})
		for i, r := range replies {
			if got := r.(*goredis.StringCmd).Val(); got != strconv.Itoa(i) {
				t.Fatalf("kept-%d is %q: %v, %v", i, got, r.Err(), err)
			}
		}
	}
}

func others(master int) []int {
	var out []int
	for i := 1; i <= 3; i++ {
		if i != master {
			out = append(out, i)
		}
	}
	return out
}

// client returns a single-connection client for the server of node n<i>.
func (f *Fleet) client(t *testing.T, i int) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{
		Addr: net.JoinHostPort(f.Host(i), "6379"), Password: f.Password(), Protocol: 2, DisableIdentity: true, MaxRetries: -1, PoolSize: 1,
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// errInterrupted is returned for the interrupted effect and all of the daemon's later effects.
var errInterrupted = errors.New("the daemon was cut here")

// crashPoint is an interruption point. It kills the first daemon that reaches it.
type crashPoint struct {
	label  effect.Label
	at     effect.Point
	taken  atomic.Bool
	victim chan *killableDaemon
}

// wait returns the interrupted daemon once it has exited.
func (c *crashPoint) wait(t *testing.T, f *Fleet, limit time.Duration) *killableDaemon {
	t.Helper()
	select {
	case d := <-c.victim:
		_ = d.daemon.Wait(t, 10*time.Second)
		return d
	case <-time.After(limit):
		a, err := f.Assessment(t.Context())
		t.Fatalf("no daemon came to %q within %s; the group is %s (%s), %v\n%s\n%s",
			c.label, limit, a.State, a.Reason, err, failingChecks(a), tail(f.Log.String()))
		return nil
	}
}

// killableDaemon is an in-process daemon that can simulate kill -9. Once dead, it changes nothing on its
// node or in Consul, not even to clean up.
type killableDaemon struct {
	link   *consulLink
	dead   atomic.Bool
	cancel context.CancelFunc
	daemon *Daemon
	// node is the number of an agent's node; 0 for a coordinator.
	node int
	// restart restarts the daemon.
	restart func() *killableDaemon
}

// kill simulates kill -9.
func (d *killableDaemon) kill() {
	d.dead.Store(true)
	d.link.disconnect()
	d.cancel()
}

// hook returns a hook that kills the daemon at c and rejects all later effects.
func (d *killableDaemon) hook(c *crashPoint) effect.Hook {
	return func(_ context.Context, l effect.Label, at effect.Point) error {
		if d.dead.Load() {
			return errInterrupted
		}
		if c != nil && l == c.label && at == c.at && c.taken.CompareAndSwap(false, true) {
			d.kill()
			c.victim <- d
			return errInterrupted
		}
		return nil
	}
}

// killableAgent starts the agent of node n<i>; c may be nil.
func (f *Fleet) killableAgent(i int, c *crashPoint) *killableDaemon {
	o := agent.Options{Config: f.AgentConfig(i), Log: f.Logger(fmt.Sprintf("agent n%d", i))}
	d := &killableDaemon{node: i, restart: func() *killableDaemon { return f.killableAgent(i, nil) }}
	return f.runKillable(d, fmt.Sprintf("agent-%d", i), func(ctx context.Context) error {
		o.Config.Consul.Address, o.Hook = d.link.Addr(), d.hook(c)
		return agent.Run(ctx, o)
	})
}

func (f *Fleet) coordinatorConfig(i int) specfile.CoordinatorConfig {
	return specfile.CoordinatorConfig{
		Fleet: f.Name, Name: fmt.Sprintf("c%d", i), KeyFile: f.KeyFile(),
		Consul: specfile.ConsulConfig{Address: f.Consul}, LeaseTTL: fleet.Duration(f.LeaseTTL),
	}
}

// killableCoordinator starts coordinator c<i>; c may be nil.
func (f *Fleet) killableCoordinator(i int, c *crashPoint) *killableDaemon {
	o := coordinator.Options{Config: f.coordinatorConfig(i), Log: f.Logger(fmt.Sprintf("coordinator c%d", i))}
	d := &killableDaemon{restart: func() *killableDaemon { return f.killableCoordinator(i, nil) }}
	return f.runKillable(d, fmt.Sprintf("coordinator-%d", i), func(ctx context.Context) error {
		o.Config.Consul.Address, o.Hook = d.link.Addr(), d.hook(c)
		return coordinator.Run(ctx, o)
	})
}

func (f *Fleet) runKillable(d *killableDaemon, name string, run func(context.Context) error) *killableDaemon {
	d.link = newConsulLink(f.t, f.Consul)
	ready := make(chan struct{})
	d.daemon = f.run(name, func(ctx context.Context) error {
		ctx, d.cancel = context.WithCancel(ctx)
		defer d.cancel()
		<-ready
		return run(ctx)
	})
	close(ready)
	return d
}

// killPlanVariable names a killPlan file. If it is set, the test binary runs as a daemon.
const killPlanVariable = "REDFLEET_TEST_ORDER"

// killPlan configures a daemon subprocess and the point at which it gets SIGKILL.
type killPlan struct {
	Agent       *specfile.AgentConfig
	Coordinator *specfile.CoordinatorConfig
	Label       effect.Label
	At          effect.Point
}

func (p killPlan) daemonName() string {
	if p.Agent != nil {
		return "agent " + p.Agent.Node
	}
	return "coordinator " + p.Coordinator.Name
}

// runKillPlan runs the daemon of a killPlan file until it is killed, or the parent test exits and so closes
// stdin.
func runKillPlan(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var o killPlan
	if err := json.Unmarshal(b, &o); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	log := logrus.New()
	log.SetOutput(os.Stdout)
	if o.Agent != nil {
		return agent.Run(ctx, agent.Options{Config: *o.Agent, Log: log.WithField("who", o.daemonName()), Hook: o.hook})
	}
	return coordinator.Run(ctx, coordinator.Options{Config: *o.Coordinator, Log: log.WithField("who", o.daemonName()), Hook: o.hook})
}

// hook sends SIGKILL to the current process at the plan's point.
func (p killPlan) hook(_ context.Context, l effect.Label, at effect.Point) error {
	if l != p.Label || at != p.At {
		return nil
	}
	if err := syscall.Kill(os.Getpid(), syscall.SIGKILL); err != nil {
		return err
	}
	select {} // wait for the signal
}

func containsAll(text string, parts ...string) bool {
	for _, p := range parts {
		if !strings.Contains(text, p) {
			return false
		}
	}
	return true
}

// delayUntilUntagged returns a hook that delays the demotion until the node has lost its master tag.
func (f *Fleet) delayUntilUntagged(node int) effect.Hook {
	return func(ctx context.Context, l effect.Label, at effect.Point) error {
		if l != agent.LabelDepose || at != effect.Before {
			return nil
		}
		if err := waittest.Poll(context.Background(), statusDelay, func() error {
			entries, err := f.Client.Services(ctx, "test-main")
			if slices.ContainsFunc(entries, func(e fleet.ServiceEntry) bool { return e.Addr == addrOf(f, node) && slices.Contains(e.Tags, "master") }) {
				return errors.New("it still has the master tag")
			}
			return err
		}); err != nil {
			f.t.Errorf("before the demotion of n%d: %v", node, err)
		}
		return nil
	}
}

// startDaemons starts the coordinator and n agents.
func (f *Fleet) startDaemons(n int) {
	f.StartCoordinator(1, nil)
	for i := range n {
		f.StartAgent(i+1, nil)
	}
}

// stopDaemons stops n agents and the coordinator, leaving the instances running.
func (f *Fleet) stopDaemons(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := 1; i <= n; i++ {
		if d := f.running[fmt.Sprintf("agent-%d", i)]; d != nil {
			_ = d.Stop()
		}
	}
	if d := f.running["coordinator-1"]; d != nil {
		_ = d.Stop()
	}
}

func redact(line string) string { return strings.SplitN(line, " ", 2)[0] + " …" }

// confs returns every instance's configuration file, by path.
func confs(t *testing.T, f *Fleet) map[string]string {
	t.Helper()
	out := map[string]string{}
	paths, _ := filepath.Glob(filepath.Join(f.Dir, "n*", "data", "*", "*.conf"))
	for _, p := range paths {
		out[p] = ReadFile(t, p)
	}
	if len(out) != 6 {
		t.Fatalf("found %d files, want 6", len(out))
	}
	return out
}

// statusDelay is how outdated a status may be.
const statusDelay = 10 * time.Second

// master waits until the group is serving, and returns the number of its master's node.
func (f *Fleet) master(t *testing.T) int {
	t.Helper()
	return nodeNumber(t, f.WaitServing(servingTimeout).Master.Node)
}

// newFleet prepares a fleet on its own in-memory Consul.
func newFleet(t *testing.T) *Fleet {
	t.Helper()
	_, addr := StandIn(t)
	return New(t, &nets, addr)
}

// withoutSentinels selects the replication topology.
func withoutSentinels(g *fleet.GroupSpec) {
	g.Topology, g.Sentinel = fleet.Replication, fleet.SentinelSpec{}
}

// instanceID returns the ID of a node's server or sentinel.
func instanceID(kind fleet.Kind) fleet.InstanceID {
	if kind == fleet.KindSentinel {
		return sentinelID
	}
	return redisID
}

// stopwatch measures time in a polling loop, excluding stalls of the host: at most step is counted
// between two calls of elapsed.
func stopwatch(step time.Duration) (elapsed func() time.Duration) {
	last, total := time.Now(), time.Duration(0)
	return func() time.Duration {
		now := time.Now()
		total, last = total+min(now.Sub(last), step), now
		return total
	}
}

// pollStep exceeds the longest interval between two checks of package waittest.
const pollStep = 500 * time.Millisecond

func node(i int) string { return fmt.Sprintf("n%d", i) }

// state reads the fleet's records.
func (f *Fleet) state(t *testing.T) fleet.State {
	t.Helper()
	state, err := f.World(t.Context())
	errtest.Must(t, err)
	return state
}
