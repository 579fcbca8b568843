//go:build long

package apps

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// stalledJobLimit is how long BullMQ may take to run a job whose fetch was in doubt. The job's lock expires after 30 s, and two
// checks for stalled jobs, 30 s apart, must see it.
const stalledJobLimit = 2 * time.Minute

// TestSynchronousJobsLong runs BullMQ, Celery and Sidekiq against one synchronous group through a series of faults, as
// the user that `redfleet init` writes.
//
// Loopback nodes share a source address, so they cannot be partitioned. SIGSTOP takes the place of a partition: the node is
// silent with its connections open, and later continues with outdated state.
func TestSynchronousJobsLong(t *testing.T) {
	g := startSynchronous(t)
	w := deployAll(g.lab, slices.DeleteFunc(installApplications(t), func(a application) bool {
		return !slices.Contains([]string{"bullmq5", "celery", "sidekiq"}, a.name)
	}))
	w.warmUp()
	count, began := 10, time.Now()
	if fleettest.Full() {
		count = 100
	}
	// This order spreads the crashes over the nodes, so that no agent delays a restart for a crash loop.
	faults := []func(master int, replicas []int){g.crashMaster, g.isolateMaster, g.crashReplica, g.freezeMaster, g.freezeReplica}
	w.setPaused(false)
	for i := 0; i < count && !t.Failed(); i++ {
		w.awaitService()
		faults[i%len(faults)](g.awaitInSync(1, 2, 3))
	}
	took := time.Since(began)
	w.awaitService()
	w.drain()

	inDoubt, lost := g.inDoubt(), 0
	for _, d := range w.deployments {
		tally := func() result { return d.tally(d.baseline, d.snapshot(), crash{}) }
		if d.name != "bullmq5" {
			lost += tally().lost
		} else if waittest.Poll(t.Context(), stalledJobLimit, func() error { return fleettest.Expect(tally().lost == 0, "lost") }) != nil {
			t.Errorf("BullMQ lost accepted jobs\n%s", d.logTail())
		}
		r := tally()
		t.Logf("synchronous app=%s faults=%d submitted=%d lost=%d doubled=%d worker_exits=%d errors=%d in_doubt=%d took_s=%.0f",
			d.name, count, r.submitted, r.lost, r.doubled, r.exits, len(r.errors), inDoubt, took.Seconds())
	}
	if lost > inDoubt {
		t.Errorf("Celery and Sidekiq lost %d jobs, but only %d commands were in doubt", lost, inDoubt)
	}
}

// synchronousLab injects faults into a lab's synchronous group. Nodes are numbered from 1. No fault affects a proxy.
type synchronousLab struct {
	*lab
	password string
	agents   map[int]int
}

func startSynchronous(t *testing.T) synchronousLab {
	l := startLab(t, new(fleettest.Nets).Take(t), configuration{topology: "sentinel", sharedUsers: []string{initUser}})
	spec := fleettest.ReadFile(t, filepath.Join(l.WorkDir, "spec.toml"))
	// By default, a frozen master would count as busy for 30 s.
	spec = strings.Replace(spec, "[group.sentinel]", "[group.sentinel]\nlost_after = \"1s\"", 1)
	l.WriteFile("spec.toml", strings.Replace(spec, "[[group]]", "[[group]]\ndurability = \"synchronous\"", 1))
	l.Run("apply", "spec.toml", "--yes", "--wait", "--timeout", "2m")
	return synchronousLab{l, l.credentials("show", ""), map[int]int{1: l.pid("agent-n1"), 2: l.pid("agent-n2"), 3: l.pid("agent-n3")}}
}

func (g synchronousLab) addr(node, port int) fleet.Addr {
	return fleet.Addr{Host: fmt.Sprint(g.network, 10+node), Port: port}
}

func (g synchronousLab) connect(node, port int) *goredis.Client {
	return goredis.NewClient(&goredis.Options{Addr: g.addr(node, port).String(), Password: g.password})
}

func (g synchronousLab) instancePID(node, port int) int {
	c := g.connect(node, port)
	defer c.Close()
	pid, err := strconv.Atoi(c.InfoMap(g.t.Context(), "server").Item("Server", "process_id"))
	errtest.Must(g.t, err)
	return pid
}

// awaitInSync waits until the running servers of these nodes are the in-sync set, and returns their roles.
func (g synchronousLab) awaitInSync(nodes ...int) (master int, replicas []int) {
	g.t.Helper()
	waittest.NoError(g.t, timeout, func() error {
		master, replicas = 0, nil
		for _, node := range nodes {
			c := redis.Dial(g.addr(node, fleet.DefaultPort), g.password)
			s, err := c.InSync(g.t.Context())
			_ = c.Close()
			switch set := s.Note.Record.Set; {
			case err != nil:
				return err
			case len(set) != len(nodes) || set[fmt.Sprint("n", node)] != s.RunID:
				return fmt.Errorf("want the nodes %v in sync, but n%d has %+v", nodes, node, s)
			case s.Master:
				master = node
			case s.LinkUp:
				replicas = append(replicas, node)
			}
		}
		return fleettest.Expect(master > 0 && len(replicas) == len(nodes)-1, "master %d has the replicas %v", master, replicas)
	})
	return master, replicas
}

// freeze stops the server, sentinel and agent of each node until thaw is called.
func (g synchronousLab) freeze(nodes ...int) (thaw func()) {
	var pids []int
	for _, node := range nodes {
		pids = append(pids, g.instancePID(node, fleet.DefaultPort), g.instancePID(node, fleet.DefaultSentinelPort), g.agents[node])
	}
	g.signal(syscall.SIGSTOP, pids...)
	return func() { g.signal(syscall.SIGCONT, pids...) }
}

func (g synchronousLab) signal(signal syscall.Signal, pids ...int) {
	for _, pid := range pids {
		errtest.Must(g.t, syscall.Kill(pid, signal))
	}
}

// crash kills a server after the producers have had time to send a command that depends on it. Its agent restarts it.
func (g synchronousLab) crash(node int) {
	pid := g.instancePID(node, fleet.DefaultPort)
	g.signal(syscall.SIGSTOP, pid)
	time.Sleep(2 * submitInterval)
	g.signal(syscall.SIGKILL, pid)
}

func (g synchronousLab) crashMaster(master int, _ []int)    { g.crash(master) }
func (g synchronousLab) crashReplica(_ int, replicas []int) { g.crash(replicas[1]) }

func (g synchronousLab) freezeMaster(master int, replicas []int) {
	defer g.freeze(master)()
	g.awaitInSync(replicas...)
}

func (g synchronousLab) freezeReplica(master int, replicas []int) {
	defer g.freeze(replicas[1])()
	g.awaitInSync(master, replicas[0])
}

// isolateMaster lets the master run commands that no replica receives, and then kills it. A large message fills the socket
// buffers of the frozen replicas, which would otherwise deliver those commands later.
func (g synchronousLab) isolateMaster(master int, replicas []int) {
	c := g.connect(master, fleet.DefaultPort)
	defer c.Close()
	defer g.freeze(replicas...)()
	errtest.Must(g.t, c.Publish(g.t.Context(), "filler", make([]byte, 16<<20)).Err())
	time.Sleep(3 * submitInterval)
	g.crash(master)
}

// inDoubt returns the number of commands whose replies the applications' proxy has lost.
func (g synchronousLab) inDoubt() int {
	metrics, err := fleettest.Get("http://" + g.addr(1, 6481).String() + "/metrics")
	errtest.Must(g.t, err)
	match := regexp.MustCompile(`(?m)^redfleet_proxy_commands_in_doubt_total\S* (\d+)$`).FindStringSubmatch(metrics)
	if match == nil {
		g.t.Fatalf("the proxy does not count commands in doubt:\n%s", metrics)
	}
	count, _ := strconv.Atoi(match[1])
	return count
}
