package switchover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/drill/recorder"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// host keeps these tests' ports apart from those of other packages.
const host = "127.0.0.163"

const password = "correct-horse-battery"

// downAfter is redfleet's default.
const downAfter = 5 * time.Second

// group is a real master, two replicas and three sentinels, on nodes n1 to n3, and
// clients that write through the sentinels.
type group struct {
	t         *testing.T
	target    switchover.Target
	servers   map[string]*redistest.Proc
	sentinels map[string]*redistest.Proc
	rec       *recorder.Recorder
	// lines are the redis.conf directives for the group's durability.
	lines []string
	// frozen maps nodes to the PIDs of frozen servers.
	frozen map[string]int
}

// newGroup starts a group of durability "fast".
func newGroup(t *testing.T) *group {
	t.Helper()
	return newGroupOf(t, fleet.Fast, downAfter)
}

// newPatientGroup starts a group with the longest write pause. On a busy host the replicas respond
// slowly, and Sentinel needs two seconds to name a new master.
func newPatientGroup(t *testing.T) *group {
	t.Helper()
	return newGroupOf(t, fleet.Fast, 2*downAfter)
}

// newGroupOf starts a group, adding lines to each redis.conf.
func newGroupOf(t *testing.T, durability fleet.Durability, downAfter time.Duration, lines ...string) *group {
	t.Helper()
	g := &group{t: t, servers: map[string]*redistest.Proc{}, sentinels: map[string]*redistest.Proc{}, frozen: map[string]int{},
		target: switchover.Target{Group: "main", MasterName: "main", Durability: string(durability), DownAfter: downAfter}}
	for i := 1; i <= 3; i++ {
		node := fmt.Sprintf("n%d", i)
		g.target.Servers = append(g.target.Servers, fleet.Member{Node: node, Addr: freeAddr(t)})
		g.target.Sentinels = append(g.target.Sentinels, fleet.Member{Node: node, Addr: freeAddr(t), ID: fmt.Sprintf("%040x", 0xabc0+i)})
	}
	g.lines = lines
	for i, m := range g.target.Servers {
		conf := g.serverConf(m)
		if i > 0 {
			conf = append(conf, follow(g.target.Servers[0]))
		}
		g.servers[m.Node] = g.start("redis.conf", m.Addr, conf)
	}
	for i, m := range g.target.Sentinels {
		g.sentinels[m.Node] = g.start("sentinel.conf", m.Addr, g.sentinelConf(i), "--sentinel")
	}
	g.ready()
	return g
}

func (g *group) serverConf(m fleet.Member) []string {
	return append([]string{fmt.Sprintf("port %d", m.Addr.Port), "bind " + host, "replica-announce-ip " + host, "requirepass " + password,
		"masterauth " + password, "repl-diskless-sync-delay 0", `save ""`}, g.lines...)
}

func follow(master fleet.Member) string {
	return fmt.Sprintf("replicaof %s %d", master.Addr.Host, master.Addr.Port)
}

// restart starts an exited server as a replica, as the fence would.
func (g *group) restart(node string, master fleet.Member) {
	g.t.Helper()
	for _, m := range g.target.Servers {
		if m.Node == node {
			g.servers[node] = g.start("redis.conf", m.Addr, append(g.serverConf(m), follow(master)))
		}
	}
}

func (g *group) sentinelConf(i int) []string {
	m, master := g.target.Sentinels[i], g.target.Servers[0].Addr
	conf := []string{fmt.Sprintf("port %d", m.Addr.Port), "bind " + host, "requirepass " + password, "sentinel sentinel-pass " + password,
		"sentinel announce-ip " + host, "sentinel myid " + m.ID, fmt.Sprintf("sentinel monitor main %s %d 2", master.Host, master.Port),
		"sentinel auth-pass main " + password, fmt.Sprintf("sentinel down-after-milliseconds main %d", g.target.DownAfter.Milliseconds())}
	for j := range 3 {
		if s := g.target.Servers[j].Addr; j > 0 {
			conf = append(conf, fmt.Sprintf("sentinel known-replica main %s %d", s.Host, s.Port))
		}
		if p := g.target.Sentinels[j]; j != i {
			conf = append(conf, fmt.Sprintf("sentinel known-sentinel main %s %d %s", p.Addr.Host, p.Addr.Port, p.ID))
		}
	}
	return conf
}

func (g *group) start(name string, addr fleet.Addr, conf []string, args ...string) *redistest.Proc {
	g.t.Helper()
	path := redistest.Write(g.t, g.t.TempDir(), name, []byte(strings.Join(conf, "\n")+"\n"))
	return redistest.Start(g.t, path, addr.String(), password, args...)
}

func freeAddr(t *testing.T) fleet.Addr {
	return fleet.Addr{Host: host, Port: redistest.FreePort(t, host)}
}

// observe polls the group as the code under test does.
func (g *group) observe() (master fleet.Member, f facts) {
	g.t.Helper()
	e := announce.Open(redis.Network{}, g.target, g.password())
	defer e.Close()
	f.servers, f.sentinels = e.Poll(context.Background())
	for _, s := range f.servers {
		if s.Role == fleet.RoleMaster {
			f.masters++
			master = s.Member()
		}
	}
	return master, f
}

// whole waits for a single master that both replicas follow and every sentinel names.
func (g *group) whole() (master fleet.Member) {
	g.t.Helper()
	return g.until(func(m fleet.Member, f facts) string { return f.missing(m) })
}

// ready waits until the group is healthy and every sentinel could promote either replica.
func (g *group) ready() {
	g.t.Helper()
	g.until(func(m fleet.Member, f facts) string { return f.missing(m) + f.unready() })
}

// setPriority sets a replica's priority and waits for the sentinels, which poll priorities every ten
// seconds.
func (g *group) setPriority(node string, priority int) {
	g.t.Helper()
	g.servers[node].Do("CONFIG", "SET", "replica-priority", strconv.Itoa(priority))
	g.until(func(_ fleet.Member, f facts) string { return f.missesPriority(g.addr(node), priority) })
}

func (g *group) addr(node string) fleet.Addr {
	for _, m := range g.target.Servers {
		if m.Node == node {
			return m.Addr
		}
	}
	g.t.Fatalf("no server on %s", node)
	return fleet.Addr{}
}

// missesPriority describes a sentinel that has not seen the replica's priority, or returns "".
func (f facts) missesPriority(addr fleet.Addr, priority int) string {
	for _, s := range f.sentinels {
		if !slices.ContainsFunc(s.Entries, func(r fleet.SeenInstance) bool { return r.Addr == addr && r.Priority == priority }) {
			return fmt.Sprintf("%+v", s)
		}
	}
	return ""
}

// facts is the result of one poll.
type facts struct {
	servers   []switchover.Server
	sentinels []switchover.Sentinel
	masters   int
}

// missing returns why the group is unhealthy, or "".
func (f facts) missing(master fleet.Member) string {
	if f.masters != 1 {
		return fmt.Sprintf("%d servers are master", f.masters)
	}
	for _, s := range f.servers {
		if s.Addr != master.Addr && (s.Error != "" || s.Master != master.Addr || !s.LinkUp) {
			return fmt.Sprintf("%+v", s)
		}
	}
	for _, s := range f.sentinels {
		if s.Error != "" || s.Names != master.Addr {
			return fmt.Sprintf("%+v", s)
		}
	}
	return ""
}

// unready returns why the sentinels cannot fail over yet, or "". They poll a new replica's INFO
// only every ten seconds.
func (f facts) unready() string {
	for _, s := range f.sentinels {
		n := 0
		for _, r := range s.Entries {
			if r.Promotable && r.Reached {
				n++
			}
		}
		if s.Flags != "master" || n != 2 || len(s.Peers) != 2 {
			return fmt.Sprintf("%+v", s)
		}
	}
	return ""
}

// until polls the group until missing returns "", and returns the master.
func (g *group) until(missing func(master fleet.Member, f facts) string) (master fleet.Member) {
	g.t.Helper()
	waittest.NoError(g.t, 40*time.Second, func() error {
		var f facts
		master, f = g.observe()
		if why := missing(master, f); why != "" {
			return errors.New(why)
		}
		return nil
	})
	return master
}

func (g *group) password() secret.Password {
	p, err := secret.NewPassword(password)
	errtest.Must(g.t, err)
	return p
}

// options returns the options to switch over from the current master through its local sentinel.
func (g *group) options(hook effect.Hook) Options {
	master, _ := g.observe()
	o := Options{Target: g.target, Password: g.password(), Master: master, Effects: effect.New(hook), Progress: g.t.Logf}
	for _, m := range g.target.Sentinels {
		if m.Node == master.Node {
			o.Ask = m
		}
	}
	return o
}

// record starts clients that write until the test ends, pausing between writes.
func (g *group) record(writers int, pause time.Duration) {
	g.t.Helper()
	o := recorder.Options{Group: "main", Durability: g.target.Durability, Password: password, Servers: map[string]string{}, Writers: writers,
		WaitWriters: 1, WritePause: pause, ProbePause: 5 * time.Millisecond, Limit: 3 * time.Second}
	for _, m := range g.target.Servers {
		o.Servers[m.Node] = m.Addr.String()
	}
	for _, m := range g.target.Sentinels {
		o.Sentinels = append(o.Sentinels, m.Addr.String())
	}
	var err error
	if g.rec, err = recorder.Start(g.t.Context(), o); err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { g.rec.Stop(); _ = g.rec.Close() })
	g.writing(100)
}

// writing waits until n more writes are acknowledged.
func (g *group) writing(n int) {
	g.t.Helper()
	had, _ := g.rec.Acknowledged()
	waittest.For(g.t, waittest.Limit, "writes", func() bool { has, _ := g.rec.Acknowledged(); return has >= had+n })
}

// checkHistory compares the acknowledged writes with every server's data. It returns one result for the
// initial period and one for each time in began.
func (g *group) checkHistory(began ...time.Duration) []history.Found {
	g.t.Helper()
	g.whole()
	ctx, cancel := context.WithTimeout(g.t.Context(), 20*time.Second)
	defer cancel()
	errtest.Must(g.t, g.rec.ReadBack(ctx))
	h := history.History{Length: g.rec.Now(), Groups: []history.Group{g.rec.Stop()}}
	for i, start := range began {
		h.Faults = append(h.Faults, history.Fault{Number: i + 1, Start: start, Healed: start, Whole: start})
	}
	why := map[history.Class]int{}
	for _, w := range h.Groups[0].Writes {
		if !w.Acknowledged() {
			why[w.Class]++
		}
	}
	g.t.Logf("failed writes: %v", why)
	var out []history.Found
	for _, row := range history.Check(h).Rows {
		out = append(out, row.All)
	}
	return out
}

// signal sends sig to node's server, which must be responsive to report its PID.
func (g *group) signal(node string, sig syscall.Signal) {
	g.t.Helper()
	pid, err := strconv.Atoi(g.servers[node].Info("process_id"))
	errtest.Must(g.t, err)
	errtest.Must(g.t, syscall.Kill(pid, sig))
	if sig == syscall.SIGSTOP {
		g.frozen[node] = pid
		g.t.Cleanup(func() { g.thaw(node) })
	}
}

// thaw resumes a frozen server.
func (g *group) thaw(node string) { _ = syscall.Kill(g.frozen[node], syscall.SIGCONT) }
