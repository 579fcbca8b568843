package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redfleet/redfleet/internal/fleet"
)

// plainLevel is Redis with Sentinel and an AOF, without redfleet.
const plainLevel fleet.Durability = "plain"

// sizeBench fills one group for each level, and runs all events on it.
type sizeBench struct {
	gb     float64
	events []sizeEvent
	// limit bounds each event, including the recovery.
	limit time.Duration
	// plain has the results of plain Redis by event.
	plain map[string]sizeResult
}

func benchSize(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	b := sizeBench{plain: map[string]sizeResult{}}
	flags.Float64Var(&b.gb, "gb", 0.4, "memory that the keys use on each server, in GB")
	flags.DurationVar(&b.limit, "limit", 0, "timeout for each event (default 1m, plus 10m per GB)")
	eventList := flags.String("events", "", "comma-separated events (default all)")
	levelList := flags.String("levels", "", "comma-separated levels (default all)")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if b.gb <= 0 {
		return errors.New("--gb must be greater than 0")
	}
	if b.limit == 0 {
		b.limit = time.Minute + time.Duration(b.gb*float64(10*time.Minute))
	}
	// Plain Redis is first, because the others are compared with it.
	levels, err := selectNamed("level", *levelList, []fleet.Durability{plainLevel, fleet.Fast, fleet.Synchronous})
	if err != nil {
		return err
	}
	if b.events, err = selectNamed("event", *eventList, sizeEvents()); err != nil {
		return err
	}
	logging.Disable() // go-redis logs each failed connection
	var failures []error
	for _, level := range levels {
		err := withMachine(ctx, *binary, func(m *machine) error {
			m.net = *network
			return b.runLevel(ctx, m, level)
		})
		if err != nil {
			progress("%s failed: %v", level, err)
			failures = append(failures, fmt.Errorf("%s: %w", level, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failures...)
}

// selectNamed returns the items that a list names, in their original order. An empty list selects all.
func selectNamed[T any](what, list string, all []T) ([]T, error) {
	names := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range names {
		if !slices.ContainsFunc(all, func(item T) bool { return fmt.Sprint(item) == name }) {
			return nil, fmt.Errorf("unknown %s %q; choose from %v", what, name, all)
		}
	}
	unwanted := func(item T) bool { return len(names) > 0 && !slices.Contains(names, fmt.Sprint(item)) }
	return slices.DeleteFunc(all, unwanted), nil
}

func (b sizeBench) runLevel(ctx context.Context, m *machine, level fleet.Durability) (err error) {
	g := &sizeGroup{level: level, m: m}
	defer func() { err = errors.Join(err, g.discard()) }()
	filling, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	if err := g.create(filling, b.gb); err != nil {
		return err
	}
	var failures []error
	for _, event := range b.events {
		r, err := b.measure(ctx, g, event)
		if err != nil {
			return errors.Join(append(failures, fmt.Errorf("%s: %w", event, err))...)
		}
		if level == plainLevel {
			b.plain[event.name] = r
		}
		fmt.Println(r.line(event, b.plain[event.name]))
		if level == fleet.Synchronous && r.lost > 0 {
			failures = append(failures, fmt.Errorf("%s: %d acknowledged writes were lost", event, r.lost))
		}
		if !r.recovered {
			failures = append(failures, fmt.Errorf("%s: the group did not recover within %s", event, b.limit))
		}
	}
	return errors.Join(failures...)
}

// sizeRound is one event in progress.
type sizeRound struct {
	*sizeGroup
	writer *listWriter
	watch  *serverWatch
	// master is the master's node before the event.
	master int
	result sizeResult
	// endFault stops a fault that lasts through the recovery.
	endFault func()
}

func (b sizeBench) measure(ctx context.Context, g *sizeGroup, event sizeEvent) (_ sizeResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*b.limit)
	defer cancel()
	r := &sizeRound{sizeGroup: g, result: sizeResult{level: g.level, gb: b.gb}, endFault: func() {}}
	if r.master, err = g.awaitIdle(ctx); err != nil {
		return r.result, err
	}
	r.watch = watchServers(ctx, g, r.master)
	r.writer = startListWriter(ctx, g.application, "bench:"+event.name, writeInterval)
	defer r.watch.stop()
	defer r.writer.stop()
	if err := errors.Join(r.writer.awaitWrite(ctx), r.watch.awaitFirstPolls(ctx), g.skipLogs()); err != nil {
		return r.result, err
	}
	g.progress("%s, with the master on %s", event, nodeName(r.master))
	limited, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	began := time.Now()
	if err = event.run(r, limited); err == nil {
		err = r.awaitRecovery(limited, began)
	}
	r.endFault()
	if r.result.recovered = err == nil; err != nil {
		if !errors.Is(limited.Err(), context.DeadlineExceeded) {
			return r.result, err
		}
		g.progress("%v", err)
	}
	r.result.outage = r.writer.longestPause(began)
	r.watch.stop()
	r.result.failovers, r.result.restarts = r.watch.failovers, r.watch.restarts
	if err := errors.Join(g.readLogs(&r.result, r.watch.master), g.readMemory(&r.result)); err != nil {
		return r.result, err
	}
	lost, err := r.writer.findLost(ctx)
	r.result.acknowledged, r.result.lost = len(r.writer.acknowledged()), len(lost)
	return r.result, errors.Join(err, g.checkKeys(ctx))
}

// awaitRecovery waits until the group accepts writes, has three complete copies and has finished saving.
func (r *sizeRound) awaitRecovery(ctx context.Context, began time.Time) error {
	if err := r.writer.awaitWrite(ctx); err != nil {
		return err
	}
	if err := r.awaitRedundant(ctx); err != nil {
		return err
	}
	r.result.redundantAfter = time.Since(began)
	if _, err := r.awaitIdle(ctx); err != nil {
		return err
	}
	return r.writer.awaitWrite(ctx)
}

// sizeResult is one row of the output.
type sizeResult struct {
	level                  fleet.Durability
	gb                     float64
	recovered              bool
	outage, redundantAfter time.Duration
	// failovers counts changes of the master, including switchovers. syncForks counts the forks for full syncs.
	fullSyncs, failovers, syncForks int
	acknowledged, lost              int
	// stall is how long the master was blocked at a time, and load how long the final master took to load its files.
	stall, load time.Duration
	// restarts has each restarted server's time from its stop until it replicated again, with a complete AOF.
	restarts []time.Duration
	// peakRSS has the highest resident size of each kind of daemon, in bytes.
	peakRSS map[string]int64
}

func (r sizeResult) line(event sizeEvent, plain sizeResult) string {
	v, redundantAfter := event.evaluate(r, plain), r.redundantAfter.Seconds()
	if !r.recovered {
		redundantAfter = math.Inf(1)
	}
	if r.level == plainLevel {
		v.goal = noGoal
	} else if !r.recovered || r.level == fleet.Synchronous && r.lost > 0 {
		v.goal = goalMissed
	}
	text := fmt.Sprintf("size event=%s level=%s outage_s=%.2f full_syncs=%d failovers=%d redundant_after_s=%.1f ",
		event, r.level, r.outage.Seconds(), r.fullSyncs, r.failovers, redundantAfter)
	text += fmt.Sprintf("ratio=%.2f lost=%d%s goal=%s", v.ratio, r.lost, v.figures, v.goal)
	for _, name := range []string{"agent", "coordinator", "proxy"} {
		if size := r.peakRSS[name]; size > 0 {
			text += fmt.Sprintf(" %s_rss_mb=%d", name, size>>20)
		}
	}
	return text + fmt.Sprintf(" writes=%d gb=%g", r.acknowledged, r.gb)
}
