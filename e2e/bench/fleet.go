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
)

// gcPercent is GOGC while all agents share this process: it has more memory than time.
const gcPercent = 800

// fleetBench measures whole fleets of many agents.
type fleetBench struct {
	// window is how long the fleet at rest is looked at, limit how long its agents may take
	// to report, its groups to serve, and a change to be carried out.
	window, limit time.Duration
}

// fleetResult is what a fleet of one size has come to.
type fleetResult struct {
	agents int
	// missed is what did not happen in time; then the figures that follow are missing.
	missed error
	// took is the time from `apply` until the last group served, changed that from the
	// request for other settings of one group until all its servers had them. woken are the
	// agents outside that group that heard of it.
	took, changed time.Duration
	woken         int
	bringup, idle spent
	faults        fleetFaults
}

// spent is what the daemons used in some time.
type spent struct {
	took time.Duration
	// consul is the traffic of agents and coordinator together, and read what the coordinator read of it.
	consul traffic
	read   int64
	// coordinator is its processor time, and the most memory it ever had.
	coordinator processUsage
}

// String is the line of a size.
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

// run measures one size after the other, each on a Consul of its own, and ends with the
// first that does not come up in time.
func (b fleetBench) run(ctx context.Context, binary string, sizes []int, tell func(fleetResult)) error {
	for _, agents := range sizes {
		var r fleetResult
		err := withMachine(ctx, binary, func(m *machine) (err error) {
			r, err = b.one(ctx, m, agents)
			return err
		})
		if err != nil {
			return fmt.Errorf("%d agents: %w", agents, err)
		}
		if tell(r); r.missed != nil {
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
	f, err := m.newModelFleet(agents)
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

// measure gives what was measured until something did not happen in time.
func (b fleetBench) measure(ctx context.Context, f *modelFleet) (r fleetResult, err error) {
	r.agents = len(f.nodes)
	began := time.Now()
	if r.missed, err = b.await(ctx, "all agents have reported", func() error { return f.ready(ctx) }); r.missed != nil || err != nil {
		return r, err
	}
	progress("agents=%d: all have reported after %.1f s", r.agents, time.Since(began).Seconds())
	if r.missed, err = b.await(ctx, "the spec is kept by group", func() error { return f.migrate(ctx) }); r.missed != nil || err != nil {
		return r, err
	}
	spec := modelSpec(r.agents)
	r.bringup, err = f.spend(func() error {
		began = time.Now()
		if err := f.apply(ctx, spec); err != nil {
			return err
		}
		r.missed, err = b.await(ctx, "all groups serve", func() error {
			last, err := f.serving(ctx, len(spec.Groups))
			r.took = last.Sub(began)
			return err
		})
		return err
	})
	if r.missed != nil || err != nil {
		return r, err
	}
	progress("agents=%d: all groups serve after %.1f s; looking at them for %s", r.agents, r.took.Seconds(), b.window)
	if err := sleep(ctx, settle); err != nil {
		return r, err
	}
	if r.idle, err = f.spend(func() error { return sleep(ctx, b.window) }); err != nil {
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
	r.missed, err = b.await(ctx, "the group has its changed setting", func() (err error) { r.changed, err = f.changed(ctx); return err })
	if r.missed != nil || err != nil {
		return r, err
	}
	if err := sleep(ctx, time.Second); err != nil { // what the last write woke
		return r, err
	}
	for _, n := range f.nodes[perGroup:] {
		if n.woken.Load() {
			r.woken++
		}
	}
	return r, nil
}

// await waits until f has no error. Where the time is over first, missed says what
// stood in the way.
func (b fleetBench) await(ctx context.Context, what string, f func() error) (missed, err error) {
	bounded, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	// Seldom, since f reads what the fleet waits for too; the records say when it was.
	err = poll(bounded, time.Second, what, f)
	if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("after %s: %w", b.limit, err), nil
	}
	return nil, err
}

// spend tells what the daemons use while f runs. Who had the processor goes to the person
// at the terminal: on a small machine that is what limits a large fleet.
func (f *modelFleet) spend(do func() error) (spent, error) {
	agents, consul, coordinator := os.Getpid(), f.m.consul.cmd.Process.Pid, f.coordinator.cmd.Process.Pid
	before, err := usages(agents, consul, coordinator)
	if err != nil {
		return spent{}, err
	}
	began, traffic, read := time.Now(), f.agents.count().plus(f.coordinators.count()), f.coordinators.count().read
	if err := do(); err != nil {
		return spent{}, err
	}
	s := spent{took: time.Since(began), consul: f.agents.count().plus(f.coordinators.count()).minus(traffic), read: f.coordinators.count().read - read}
	after, err := usages(agents, consul, coordinator)
	if err != nil {
		return s, err
	}
	used := func(pid int) time.Duration { return after[pid].cpu - before[pid].cpu }
	progress("agents=%d: processor time in %.1f s: all agents with their models %.1f s, Consul %.1f s, the coordinator %.1f s",
		len(f.nodes), s.took.Seconds(), used(agents).Seconds(), used(consul).Seconds(), used(coordinator).Seconds())
	s.coordinator = processUsage{cpu: used(coordinator), peak: after[coordinator].peak}
	return s, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
