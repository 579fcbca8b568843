package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// Limits on the ratio of redfleet's median write gap to plain Sentinel's.
const (
	maxEvidenceRatio = 0.15
	maxRestartRatio  = 1.05
)

// stuckGroup is a second group with on_crash = "restart", and stuckAbove is its port offset.
const (
	stuckGroup = "stuck"
	stuckAbove = 100
)

// crashSide is a group whose master is killed repeatedly.
type crashSide struct {
	name  string
	group *group
	// pid returns the PID of a node's server.
	pid func(node int) (int, error)
	// These make a node's server fail to start, and undo that. Both may be nil.
	breakConfig, repair func(node int) error
	// restart restarts a node's server. It is nil if an agent does that.
	restart func(ctx context.Context, node, master int) error
	// tag reports whether Consul names a master other than dead. It is nil without Consul.
	tag func(ctx context.Context, dead int) (bool, error)

	gaps, tags, named []time.Duration
	acked, lost       int
}

// benchCrash kills the masters of three groups concurrently and measures the time until another
// server accepts a write.
func benchCrash(ctx context.Context, m *machine, rounds int) (err error) {
	l, _, err := m.labUp(ctx, failoverNodes, m.consul.addr)
	defer func() { err = errors.Join(err, l.down()) }()
	if err != nil {
		return err
	}
	b, _, err := m.manualUp(ctx, failoverNodes, "seeded")
	defer func() { err = errors.Join(err, b.down()) }()
	if err != nil {
		return err
	}
	if err := l.addStuck(ctx); err != nil {
		return err
	}
	evident, err := l.crashSide(ctx, masterName, 0)
	if err != nil {
		return err
	}
	stuck, err := l.crashSide(ctx, stuckGroup, stuckAbove)
	if err != nil {
		return err
	}
	stuck.breakConfig, stuck.repair = l.breakConfig, l.repair
	plain := b.crashSide()
	sides := []*crashSide{evident, stuck, plain}
	for _, s := range sides {
		defer s.group.close()
	}
	all, inner := errgroup.WithContext(ctx)
	for _, s := range sides {
		all.Go(func() error { return s.rounds(inner, rounds) })
	}
	err = all.Wait()
	l.printReasons()
	if err != nil {
		return err
	}
	return report(ctx, evident, stuck, plain)
}

// report prints the results and checks their limits.
func report(ctx context.Context, evident, stuck, plain *crashSide) error {
	downAfter, err := plain.group.downAfter(ctx)
	if err != nil {
		return err
	}
	base := plain.figures("sentinel")
	fast, slow := evident.ratio(plain), stuck.ratio(plain)
	fmt.Printf("crash down_after_ms=%d rounds=%d %s %s ratio=%.3f worst_ratio=%.3f consul_tag_ms=%d consul_tag_worst_ms=%d sentinels_ms=%d sentinels_worst_ms=%d\n",
		downAfter.Milliseconds(), len(plain.gaps), evident.figures("evidence"), base, fast,
		float64(slices.Max(evident.gaps))/float64(slices.Max(plain.gaps)),
		median(evident.tags).Milliseconds(), slices.Max(evident.tags).Milliseconds(),
		median(evident.named).Milliseconds(), slices.Max(evident.named).Milliseconds())
	fmt.Printf("crash on_crash=restart, forced to fail: down_after_ms=%d rounds=%d %s %s ratio=%.3f\n",
		downAfter.Milliseconds(), len(plain.gaps), stuck.figures("restart"), base, slow)
	if fast > maxEvidenceRatio || slow > maxRestartRatio {
		return fmt.Errorf("the ratios are %.3f and %.3f, but must be at most %.2f and %.2f", fast, slow, maxEvidenceRatio, maxRestartRatio)
	}
	return nil
}

func (s *crashSide) ratio(plain *crashSide) float64 {
	return float64(median(s.gaps)) / float64(median(plain.gaps))
}

func (s *crashSide) figures(name string) string {
	return fmt.Sprintf("%s_ms=%d %s_worst_ms=%d %s_acked=%d %s_lost=%d", name, median(s.gaps).Milliseconds(),
		name, slices.Max(s.gaps).Milliseconds(), name, s.acked, name, s.lost)
}

func (s *crashSide) rounds(ctx context.Context, n int) error {
	for round := range n {
		if err := s.round(ctx, round); err != nil {
			return fmt.Errorf("%s, round %d: %w", s.name, round+1, err)
		}
		progress("crash round %d: %s %d ms", round+1, s.name, s.gaps[round].Milliseconds())
	}
	return nil
}

func (s *crashSide) round(ctx context.Context, round int) error {
	dead, err := s.group.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	pid, err := s.pid(dead)
	if err != nil {
		return err
	}
	if err := s.group.freshPing(ctx, dead); err != nil {
		return err
	}
	w := startWriter(ctx, s.group.servers[dead-1], fmt.Sprintf("bench:%d", round))
	defer w.end()
	if err := w.warm(ctx); err != nil {
		return err
	}
	if s.breakConfig != nil {
		if err := s.breakConfig(dead); err != nil {
			return err
		}
	}
	began := time.Now()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return fmt.Errorf("killing the master, process %d of node %d: %w", pid, dead, err)
	}
	if err := s.measure(ctx, dead, began); err != nil {
		return err
	}
	if s.repair != nil {
		if err := s.repair(dead); err != nil {
			return err
		}
	}
	return s.afterwards(ctx, dead, w)
}

// measure records the times until another server accepts a write, and until a sentinel and Consul
// name it.
func (s *crashSide) measure(ctx context.Context, dead int, began time.Time) error {
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error {
		took, err := s.group.firstWrite(ctx, dead, began)
		s.gaps = append(s.gaps, took)
		return err
	})
	all.Go(func() error {
		took, err := s.group.firstNamed(ctx, dead, began)
		s.named = append(s.named, took)
		return err
	})
	if s.tag != nil {
		all.Go(func() error {
			err := pollFor(ctx, "Consul resolves to the new master", func() (bool, error) { return s.tag(ctx, dead) })
			s.tags = append(s.tags, time.Since(began))
			return err
		})
	}
	return all.Wait()
}

// afterwards brings the dead server back and counts what was lost.
func (s *crashSide) afterwards(ctx context.Context, dead int, w *writer) error {
	master, err := s.group.waitOtherMaster(ctx, dead)
	if err != nil {
		return err
	}
	if s.restart != nil {
		if err := s.restart(ctx, dead, master); err != nil {
			return err
		}
	}
	now, err := s.group.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	acked, lost, err := w.count(ctx, s.group.servers[now-1])
	s.acked, s.lost = s.acked+acked, s.lost+lost
	return err
}

// printReasons prints the agents' reasons for not requesting a failover.
func (l *lab) printReasons() {
	paths, _ := filepath.Glob(filepath.Join(l.dir, "n*", "log", "agent.log"))
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, "not requesting a failover") && !strings.Contains(line, "(restart)") {
				progress("%s", strings.TrimSpace(line))
			}
		}
	}
}

func (l *lab) crashSide(ctx context.Context, name string, above int) (*crashSide, error) {
	password, err := l.passwordOf(ctx, name)
	if err != nil {
		return nil, err
	}
	s := &crashSide{name: "redfleet, " + name, group: dialPorts(name, l.nodes, password, l.m.host, above)}
	s.pid = func(node int) (int, error) { return runsIn(filepath.Dir(l.conf(name, node, above))) }
	s.tag = func(ctx context.Context, dead int) (bool, error) {
		hosts, err := l.m.consul.tagged(ctx, "lab-"+name)
		return len(hosts) == 1 && hosts[0] != l.m.host(dead), err
	}
	return s, nil
}

// conf returns the path of a server's redis.conf.
func (l *lab) conf(group string, node, above int) string {
	return filepath.Join(l.dir, nodeName(node), "data", fmt.Sprintf("redis-%s-%d", group, 6379+above), "redis.conf")
}

// invalidDirective is an invalid directive.
const invalidDirective = "no-such-directive-of-the-bench yes\n"

func (l *lab) breakConfig(node int) error {
	f, err := os.OpenFile(l.conf(stuckGroup, node, stuckAbove), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(invalidDirective)
	return errors.Join(err, f.Close())
}

func (l *lab) repair(node int) error {
	path := l.conf(stuckGroup, node, stuckAbove)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(strings.ReplaceAll(string(text), invalidDirective, "")), 0o600)
}

// addStuck adds the second group to the lab's spec and waits until it is verified.
func (l *lab) addStuck(ctx context.Context) error {
	nodes := make([]string, l.nodes)
	for i := range nodes {
		nodes[i] = fmt.Sprintf("%q", nodeName(i+1))
	}
	list := strings.Join(nodes, ", ")
	spec := fmt.Sprintf(`
[fleet]
name = "lab"
[[group]]
name = %q
nodes = [%s]
[group.sentinel]
nodes = [%s]
[[group]]
name = %q
nodes = [%s]
port = %d
on_crash = "restart"
[group.sentinel]
nodes = [%s]
port = %d
`, masterName, list, list, stuckGroup, list, 6379+stuckAbove, list, 26379+stuckAbove)
	path := filepath.Join(l.m.temp, "crash.toml")
	if err := os.WriteFile(path, []byte(spec), 0o600); err != nil {
		return err
	}
	if _, err := l.run(ctx, "apply", path); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return poll(ctx, 200*time.Millisecond, "both groups are verified", func() error { return l.verified(ctx) })
}

// crashSide returns the plain Sentinel baseline, which has no automatic restart.
func (g *manualGroup) crashSide() *crashSide {
	s := &crashSide{name: "manual", group: dialGroup(failoverNodes, manualPassword, g.host)}
	s.pid = func(node int) (int, error) {
		pids, err := g.pids(node)
		if err != nil {
			return 0, err
		}
		return pids[0], nil
	}
	s.restart = func(ctx context.Context, node, master int) error {
		_, err := g.script(ctx, "start.sh", fmt.Sprint(node), fmt.Sprint(master))
		return err
	}
	return s
}

// runsIn returns the PID of the only redis-server whose working directory is dir.
func runsIn(dir string) (int, error) {
	list, err := processes()
	if err != nil {
		return 0, err
	}
	var pids []int
	for _, p := range list {
		if p.cwd == dir && strings.Contains(p.argv[0], "redis-server") {
			pids = append(pids, p.pid)
		}
	}
	if len(pids) != 1 {
		return 0, fmt.Errorf("%d servers are running in %s, expected 1", len(pids), dir)
	}
	return pids[0], nil
}
