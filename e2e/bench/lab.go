package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

func (m *machine) host(node int) string { return fmt.Sprintf("%s.%d", m.net, 10+node) }

// lab is a group that `redfleet lab` built.
type lab struct {
	m      *machine
	dir    string
	consul string
	nodes  int
}

// labUp runs `redfleet lab up` against a running Consul and returns the time until it exits with
// the group verified.
func (m *machine) labUp(ctx context.Context, nodes int, consul string, more ...string) (*lab, time.Duration, error) {
	l := &lab{m: m, dir: filepath.Join(m.temp, "lab"), consul: consul, nodes: nodes}
	args := append([]string{"lab", "up", "--consul", consul, "--net", m.net, "--nodes", strconv.Itoa(nodes),
		"--sentinels", strconv.Itoa(nodes), "--dir", l.dir, "-o", "json"}, more...)
	began := time.Now()
	_, err := command(ctx, m.redfleet, args...)
	return l, time.Since(began), err
}

// down stops the lab. A missing directory is not an error, because withMachine kills any leftovers.
func (l *lab) down() error {
	if _, err := os.Stat(l.dir); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupLimit)
	defer cancel()
	_, err := command(ctx, l.m.redfleet, "lab", "down", "--dir", l.dir)
	return err
}

func (l *lab) start(ctx context.Context, node int) error {
	_, err := command(ctx, l.m.redfleet, "lab", "start", nodeName(node), "--dir", l.dir)
	return err
}

// run runs a redfleet command in the lab's environment.
func (l *lab) run(ctx context.Context, args ...string) (string, error) {
	return command(ctx, "bash", l.shellArgs(args)...)
}

func (l *lab) shellArgs(args []string) []string {
	return append([]string{"-c", `. "$0" && exec "$@"`, filepath.Join(l.dir, "env"), l.m.redfleet}, args...)
}

// measure is like run, but returns the command's cost.
func (l *lab) measure(ctx context.Context, args ...string) (c cost, _ error) {
	// A child inherits the peak memory of this process, so that is first reset to a minimum (proc_pid_clear_refs(5)).
	debug.FreeOSMemory()
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		return c, err
	}
	ended, began := make(chan error, 1), time.Now()
	go func() {
		_, peak, err := commandWithPeak(ctx, "bash", l.shellArgs(args)...)
		c = cost{time.Since(began), peak}
		ended <- err
	}()
	sum, err := l.m.peakMemory(args[0], ended)
	return cost{c.took, max(c.peak, sum)}, err
}

// peakMemory adds up the peak memory of a redfleet command and its scratch servers, until the command has ended.
func (m *machine) peakMemory(name string, ended <-chan error) (sum int64, _ error) {
	peaks := map[int]int64{}
	for {
		select {
		case err := <-ended:
			return sum, err
		case <-time.After(250 * time.Millisecond):
		}
		list, _ := processes() // the next round may succeed
		for _, p := range list {
			isCommand := p.exe == m.redfleet && len(p.argv) > 1 && p.argv[1] == name
			if !isCommand && !strings.HasPrefix(filepath.Base(p.cwd), "redfleet-scratch-") {
				continue
			}
			if u, err := usageOf(p.pid); err == nil && u.peak > peaks[p.pid] {
				sum, peaks[p.pid] = sum+u.peak-peaks[p.pid], u.peak
			}
		}
	}
}

// verified runs `redfleet verify` to confirm that the measured group is healthy.
func (l *lab) verified(ctx context.Context) error {
	_, err := l.run(ctx, "verify", "-o", "json")
	return err
}

func (l *lab) password(ctx context.Context) (string, error) { return l.passwordOf(ctx, masterName) }

func (l *lab) passwordOf(ctx context.Context, group string) (string, error) {
	out, err := l.run(ctx, "credentials", "show", group)
	return strings.TrimRight(out, "\n"), err
}

func nodeName(node int) string { return "n" + strconv.Itoa(node) }

// pids returns the PIDs of a node's server, sentinel, agent and any coordinator.
func (l *lab) pids(node int) ([]int, error) {
	list, err := processes()
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, p := range list {
		if p.under(filepath.Join(l.dir, nodeName(node))) {
			pids = append(pids, p.pid)
		}
	}
	if len(pids) < 3 {
		return nil, fmt.Errorf("found %d processes of %s, expected a server, a sentinel and an agent", len(pids), nodeName(node))
	}
	return pids, nil
}

// agents returns the agents' PIDs by node.
func (l *lab) agents() (map[int]int, error) {
	list, err := processes()
	if err != nil {
		return nil, err
	}
	pids := map[int]int{}
	for _, p := range list {
		if p.exe != l.m.redfleet || len(p.argv) < 2 || p.argv[1] != "agent" {
			continue
		}
		for node := 1; node <= l.nodes; node++ {
			if p.under(filepath.Join(l.dir, nodeName(node))) {
				pids[node] = p.pid
			}
		}
	}
	if len(pids) != l.nodes {
		return nil, fmt.Errorf("%d agents are running, expected %d", len(pids), l.nodes)
	}
	return pids, nil
}
