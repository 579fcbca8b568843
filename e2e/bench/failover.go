package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// failoverNodes is the size of both groups.
const failoverNodes = 3

// side is one of the two compared groups, with the means to find and restart a node's processes.
type side struct {
	name  string
	group *group
	pids  func(node int) ([]int, error)
	start func(ctx context.Context, node int) error
	took  []time.Duration
}

// benchFailover kills the master's node in each group in turn and measures the time until a new
// master accepts a write. Each round starts when both groups are healthy.
func benchFailover(ctx context.Context, m *machine, rounds int) (err error) {
	if rounds == 0 {
		return nil
	}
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
	password, err := l.password(ctx)
	if err != nil {
		return err
	}
	ours := &side{name: "redfleet", group: dialGroup(failoverNodes, password, l.m.host), pids: l.pids, start: l.start}
	theirs := &side{name: "manual", group: dialGroup(failoverNodes, manualPassword, b.host), pids: b.pids, start: b.start}
	defer ours.group.close()
	defer theirs.group.close()
	downAfter, err := sameDownAfter(ctx, ours, theirs)
	if err != nil {
		return err
	}
	for round := range rounds {
		if err := bothHealthy(ctx, ours, theirs); err != nil {
			return err
		}
		order := []*side{ours, theirs}
		if round%2 == 1 {
			order[0], order[1] = order[1], order[0]
		}
		for _, s := range order {
			if err := s.failOver(ctx); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			progress("failover round %d: %s %d ms", round+1, s.name, s.took[round].Milliseconds())
		}
	}
	fmt.Printf("failover down_after_ms=%d redfleet_ms=%d sentinel_ms=%d ratio=%.3f\n", downAfter.Milliseconds(),
		median(ours.took).Milliseconds(), median(theirs.took).Milliseconds(),
		float64(median(ours.took))/float64(median(theirs.took)))
	return nil
}

// sameDownAfter returns the groups' down-after, or an error if they differ.
func sameDownAfter(ctx context.Context, ours, theirs *side) (time.Duration, error) {
	a, err := ours.group.downAfter(ctx)
	if err != nil {
		return 0, err
	}
	b, err := theirs.group.downAfter(ctx)
	if err != nil {
		return 0, err
	}
	if a != b {
		return 0, fmt.Errorf("down-after is %s with redfleet and %s in the manual setup: set the same value in common.sh and the lab", a, b)
	}
	return a, nil
}

func bothHealthy(ctx context.Context, sides ...*side) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, s := range sides {
		g.Go(func() error {
			if _, err := s.group.awaitHealthy(ctx); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			return nil
		})
	}
	return g.Wait()
}

// failOver kills the master's node, measures the gap and restarts the node without waiting for
// recovery.
func (s *side) failOver(ctx context.Context) error {
	master, err := s.group.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	pids, err := s.pids(master)
	if err != nil {
		return err
	}
	if err := s.group.freshPing(ctx, master); err != nil {
		return err
	}
	began := time.Now()
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			return fmt.Errorf("killing process %d of node %d: %w", pid, master, err)
		}
	}
	took, err := s.group.firstWrite(ctx, master, began)
	if err != nil {
		return err
	}
	s.took = append(s.took, took)
	return s.start(ctx, master)
}
