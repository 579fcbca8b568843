package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// gcPercent is GOGC while all agents share this process, trading memory for CPU.
const gcPercent = 800

// fleetBench measures whole fleets of many agents.
type fleetBench struct {
	// window is how long the idle fleet is measured, and limit is the timeout of each step.
	window, limit time.Duration
}

// fleetResult holds the measurements for one fleet size.
type fleetResult struct {
	agents int
	// missed describes the step that timed out. If it is set, the measurements are incomplete.
	missed error
	// took is the time from `apply` until the last group served, and changed the duration of one
	// group's settings change. woken counts the agents outside that group that the change woke.
	took, changed time.Duration
	woken         int
	bringup, idle resourceUsage
	faults        fleetFaults
}

// resourceUsage is the daemons' resource usage over an interval.
type resourceUsage struct {
	took time.Duration
	// consul is the traffic of agents and coordinator, and read the bytes that the coordinator
	// read.
	consul traffic
	read   int64
	// coordinator holds CPU time and peak memory.
	coordinator processUsage
}

// String formats r as a result line.
func (r fleetResult) String() string {
	if r.missed != nil {
		return fmt.Sprintf("fleet agents=%d not measured: %v", r.agents, r.missed)
	}
	each := func(n int64) float64 { return float64(n) / float64(r.agents) }
	return fmt.Sprintf("fleet agents=%d apply_to_last_report_s=%.2f woken=%d consul_requests_per_agent=%.1f consul_kb_per_agent=%.1f "+
		"coordinator_cpu_s=%.2f coordinator_rss_mb=%.1f idle_rps_per_agent=%.4f idle_kb_per_agent_minute=%.1f idle_coordinator_read_kb_per_agent_minute=%.2f idle_coordinator_cpu_pct=%.2f "+
		"change_s=%.2f %s",
		r.agents, r.took.Seconds(), r.woken, each(r.bringup.consul.requests), each(r.bringup.consul.bytes())/1e3,
		r.bringup.coordinator.cpu.Seconds(), mb(r.bringup.coordinator.peak), each(r.idle.consul.requests)/r.idle.took.Seconds(),
		each(r.idle.consul.bytes())/1e3/r.idle.took.Minutes(), each(r.idle.read)/1e3/r.idle.took.Minutes(),
		100*r.idle.coordinator.cpu.Seconds()/r.idle.took.Seconds(), r.changed.Seconds(), r.faults)
}

// run measures each size on a new Consul and stops at the first that times out.
func (b fleetBench) run(ctx context.Context, binary string, sizes []int, report func(fleetResult)) error {
	for _, agents := range sizes {
		var r fleetResult
		err := withMachine(ctx, binary, func(m *machine) (err error) {
			r, err = b.one(ctx, m, agents)
			return err
		})
		if err != nil {
			return fmt.Errorf("%d agents: %w", agents, err)
		}
		if report(r); r.missed != nil {
			return nil
		}
	}
	return nil
}

func (b fleetBench) one(ctx context.Context, m *machine, agents int) (r fleetResult, err error) {
	remove, err := m.keepData(ctx)
	if remove != nil {
		defer func() { err = errors.Join(err, m.consul.stop(), remove()) }()
	}
	if err != nil {
		return r, err
	}
	f, err := m.newModelFleet(agents, true)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	daemons, ctx := errgroup.WithContext(ctx)
	f.startAgents(ctx, daemons)
	r, err = b.measure(ctx, f)
	end()
	return r, errors.Join(err, daemons.Wait())
}

// measure runs the steps in order until one times out.
func (b fleetBench) measure(ctx context.Context, f *modelFleet) (r fleetResult, err error) {
	r.agents = len(f.nodes)
	began := time.Now()
	if r.missed, err = b.await(ctx, "all agents have reported", func() error { return f.ready(ctx) }); r.missed != nil || err != nil {
		return r, err
	}
	progress("agents=%d: all have reported after %.1f s", r.agents, time.Since(began).Seconds())
	if r.missed, err = b.await(ctx, "the spec is stored per group", func() error { return f.migrate(ctx) }); r.missed != nil || err != nil {
		return r, err
	}
	spec := modelSpec(r.agents)
	r.bringup, err = f.measureUsage(func() error {
		began = time.Now()
		if err := f.apply(ctx, spec); err != nil {
			return err
		}
		r.missed, err = b.await(ctx, "all groups are serving", func() error {
			last, err := f.serving(ctx, len(spec.Groups))
			r.took = last.Sub(began)
			return err
		})
		return err
	})
	if r.missed != nil || err != nil {
		return r, err
	}
	progress("agents=%d: all groups are serving after %.1f s; measuring for %s", r.agents, r.took.Seconds(), b.window)
	r.missed, err = b.await(ctx, "all positions are recorded", func() error { return f.tracked(len(spec.Groups)) })
	if r.missed != nil || err != nil {
		return r, err
	}
	if err := ctxtime.Sleep(ctx, settle); err != nil {
		return r, err
	}
	if r.idle, err = f.measureUsage(func() error { return ctxtime.Sleep(ctx, b.window) }); err != nil {
		return r, err
	}
	if r, err = b.change(ctx, f, spec, r); r.missed != nil || err != nil {
		return r, err
	}
	r.faults, r.missed, err = b.faults(ctx, f, spec)
	return r, err
}

// change changes a setting of the first group.
func (b fleetBench) change(ctx context.Context, f *modelFleet, spec fleet.Spec, r fleetResult) (fleetResult, error) {
	for _, n := range f.nodes {
		n.woken.Store(false)
	}
	spec.Groups[0].Config = fleet.Directives{"timeout": {"300"}}
	err := f.apply(ctx, spec)
	if err != nil {
		return r, err
	}
	r.missed, err = b.await(ctx, "the changed setting is applied", func() (err error) { r.changed, err = f.changed(ctx); return err })
	if r.missed != nil || err != nil {
		return r, err
	}
	if err := ctxtime.Sleep(ctx, time.Second); err != nil { // let watches see the last write
		return r, err
	}
	for _, n := range f.nodes[perGroup:] {
		if n.woken.Load() {
			r.woken++
		}
	}
	return r, nil
}

// await polls f until it succeeds. A timeout is returned in missed rather than err.
func (b fleetBench) await(ctx context.Context, what string, f func() error) (missed, err error) {
	bounded, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	// Poll slowly, because f competes with the fleet for Consul. The records have the exact times.
	err = poll(bounded, time.Second, what, f)
	if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("after %s: %w", b.limit, err), nil
	}
	return nil, err
}

// measureUsage returns the daemons' usage while do runs. It also prints each process's CPU time, which
// limits a large fleet on a small host.
func (f *modelFleet) measureUsage(do func() error) (resourceUsage, error) {
	agents, consul, coordinator := os.Getpid(), f.m.consul.cmd.Process.Pid, f.coordinator.cmd.Process.Pid
	before, err := usages(agents, consul, coordinator)
	if err != nil {
		return resourceUsage{}, err
	}
	began, traffic, read := time.Now(), f.agents.count().plus(f.coordinators.count()), f.coordinators.count().read
	if err := do(); err != nil {
		return resourceUsage{}, err
	}
	s := resourceUsage{took: time.Since(began), consul: f.agents.count().plus(f.coordinators.count()).minus(traffic), read: f.coordinators.count().read - read}
	after, err := usages(agents, consul, coordinator)
	if err != nil {
		return s, err
	}
	used := func(pid int) time.Duration { return after[pid].cpu - before[pid].cpu }
	progress("agents=%d: CPU time in %.1f s: all agents with their models %.1f s, Consul %.1f s, coordinator %.1f s",
		len(f.nodes), s.took.Seconds(), used(agents).Seconds(), used(consul).Seconds(), used(coordinator).Seconds())
	s.coordinator = processUsage{cpu: used(coordinator), peak: after[coordinator].peak}
	return s, nil
}
