package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// crashGoal limits the longest time from a crash until a write succeeds through a proxy.
const crashGoal = time.Second

// activeGroups is how many groups take turns at a time. With so few, a master is killed soon after a replica has
// rejoined, which the agents and sentinels may not have noticed yet.
const activeGroups = 3

// proxyCrashBench kills the masters of several groups, one at a time, while the other groups recover. Each group should
// get only about a dozen crashes: beyond that its agents see a crash loop, and delay each restart by up to a minute.
type proxyCrashBench struct {
	crashes, groups int

	// turn is held from before a crash until writes resume, and guards the results.
	turn sync.Mutex
	gaps []time.Duration
}

func proxyCrashFlags(flags *flag.FlagSet, args []string) (func(context.Context, *machine) error, error) {
	b := &proxyCrashBench{}
	flags.IntVar(&b.crashes, "crashes", 100, "number of crashes in all groups together")
	flags.IntVar(&b.groups, "groups", 9, "number of groups")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if b.groups < 1 || b.groups > 30 || b.crashes < b.groups {
		return nil, errors.New("--groups must be from 1 to 30, and --crashes at least as high")
	}
	return b.run, nil
}

func (b *proxyCrashBench) run(ctx context.Context, m *machine) (err error) {
	l, _, err := m.labUp(ctx, failoverNodes, m.consul.addr, "--proxy")
	defer func() { err = errors.Join(err, l.down()) }()
	if err != nil {
		return err
	}
	client, err := consul.New(consul.Options{Address: m.consul.addr})
	if err != nil {
		return err
	}
	defer client.Close()
	groups, err := l.addGroups(ctx, client, b.groups)
	if err != nil {
		return err
	}
	all, inner := errgroup.WithContext(ctx)
	all.SetLimit(activeGroups)
	for i, g := range groups {
		all.Go(func() error { return b.rounds(inner, l, g, (b.crashes+i)/b.groups) })
	}
	err = all.Wait()
	l.printReasons()
	if err != nil {
		return err
	}
	worst := slices.Max(b.gaps)
	fmt.Printf("proxy_crash crashes=%d median_ms=%d worst_ms=%d\n", len(b.gaps), median(b.gaps).Milliseconds(), worst.Milliseconds())
	if worst > crashGoal {
		return fmt.Errorf("the worst crash interrupted writes for %s (target %s)", worst.Round(time.Millisecond), crashGoal)
	}
	return nil
}

// rounds kills a group's master n times, and writes through each proxy in turn.
func (b *proxyCrashBench) rounds(ctx context.Context, l *lab, g fleet.GroupSpec, n int) error {
	side, err := l.crashSide(ctx, g.Name, g.Port-fleet.DefaultPort)
	if err != nil {
		return err
	}
	defer side.group.close()
	password, err := l.passwordOf(ctx, g.Name)
	if err != nil {
		return err
	}
	for round := range n {
		proxy := redis.Dial(fleet.Addr{Host: l.m.host(1 + round%l.nodes), Port: g.Port + fleet.ProxyOffset}, password)
		if err := errors.Join(b.round(ctx, side, proxy), proxy.Close()); err != nil {
			return fmt.Errorf("%s, round %d: %w", g.Name, round+1, err)
		}
	}
	return nil
}

func (b *proxyCrashBench) round(ctx context.Context, side *crashSide, proxy *redis.Server) error {
	write := func() (bool, error) { err := proxy.Set(ctx, "bench:failover", "x"); return err == nil, err }
	dead, err := side.group.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	pid, err := side.pid(dead)
	if err != nil {
		return err
	}
	if err := pollFor(ctx, "the proxy accepts a write", write); err != nil {
		return err
	}
	b.turn.Lock()
	defer b.turn.Unlock()
	w := startWriter(ctx, proxy, "bench:load")
	defer w.end()
	if err := w.warm(ctx); err != nil {
		return err
	}
	began := time.Now()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return fmt.Errorf("killing the master, process %d of node %d: %w", pid, dead, err)
	}
	err = pollFor(ctx, "a write succeeds through the proxy", write)
	b.gaps = append(b.gaps, time.Since(began))
	progress("crash %d: %s %d ms", len(b.gaps), side.name, time.Since(began).Milliseconds())
	return err
}
