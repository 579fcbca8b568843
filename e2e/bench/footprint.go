package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"
)

const (
	footprintNodes = 3
	// settle is how long the group serves before the window begins.
	settle = 15 * time.Second
)

// benchFootprint measures the agents of an idle group. It reports the maximum memory and CPU, but
// the mean request rate, because few requests fall into one window.
func benchFootprint(ctx context.Context, m *machine, window time.Duration) (err error) {
	c, err := startCounter(m.consul.addr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	l, _, err := m.labUp(ctx, footprintNodes, c.addr)
	defer func() { err = errors.Join(err, l.down()) }()
	if err != nil {
		return err
	}
	agents, err := l.agents()
	if err != nil {
		return err
	}
	pids := slices.Collect(maps.Values(agents))
	progress("the group is serving; measuring %d agents for %s", len(agents), window)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(settle):
	}
	before, err := usages(pids...)
	if err != nil {
		return err
	}
	began := time.Now()
	over, cancel := context.WithTimeout(ctx, window)
	defer cancel()
	requests, err := c.countUntil(ctx, over.Done(), pids)
	if err != nil {
		return err
	}
	took := time.Since(began)
	after, err := usages(pids...)
	if err != nil {
		return fmt.Errorf("an agent exited during the measurement: %w", err)
	}
	if err := l.verified(ctx); err != nil {
		return err
	}
	return printFootprint(m, agents, before, after, requests, took)
}

func printFootprint(m *machine, agents map[int]int, before, after map[int]processUsage, requests map[int]int, took time.Duration) error {
	var rss, own int64
	var cpu time.Duration
	count := 0
	for node, pid := range agents {
		used := after[pid].cpu - before[pid].cpu
		rss = max(rss, before[pid].rss, after[pid].rss)
		cpu = max(cpu, used)
		anon, err := anonymous(pid)
		if err != nil {
			return err
		}
		own = max(own, anon)
		count += requests[pid]
		if requests[pid] == 0 {
			return fmt.Errorf("counted no requests from the agent of node %d; it renews its session, so the count is wrong", node)
		}
		progress("agent of node %d: %.1f MB, %s of CPU time, %d requests to Consul",
			node, mb(after[pid].rss), used, requests[pid])
	}
	progress("all others: %d requests to Consul", requests[0])
	info, err := os.Stat(m.redfleet)
	if err != nil {
		return err
	}
	fmt.Printf("footprint agent_rss_mb=%.1f idle_cpu_pct=%.3f consul_rps_per_agent=%.4f binary_mb=%.1f agent_anon_mb=%.1f\n",
		mb(rss), 100*cpu.Seconds()/took.Seconds(),
		float64(count)/took.Seconds()/float64(len(agents)), mb(info.Size()), mb(own))
	return nil
}

// anonymous returns a process's private resident memory (proc_pid_statm(5)). It excludes the
// binary's pages, which the kernel shares and can reclaim.
func anonymous(pid int) (int64, error) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, err
	}
	var size, resident, shared int64
	if _, err := fmt.Sscan(string(statm), &size, &resident, &shared); err != nil {
		return 0, fmt.Errorf("memory of %d: %w", pid, err)
	}
	return (resident - shared) * int64(os.Getpagesize()), nil
}
