package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// Kill simulates a crash by sending SIGKILL to all of a node's processes, or to one part if only is
// set. It returns the processes killed.
func (l *Lab) Kill(ctx context.Context, node string, only Part) ([]Process, error) {
	procs, err := l.processesOn(ctx, node)
	if err != nil {
		return nil, err
	}
	if only != "" && !slices.Contains(Parts(), string(only)) {
		return nil, fmt.Errorf("unknown --only %q; valid values are %s", only, Parts())
	}
	own, err := l.instances(node)
	if err != nil {
		return nil, err
	}
	if own != nil {
		defer func() { _ = own.Close() }()
	}
	var killed []Process
	var g errgroup.Group
	there := false
	for _, p := range procs {
		if only != "" && p.Part != only {
			continue
		}
		there = true
		if p.State != fleet.UnitActive {
			continue
		}
		killed = append(killed, p)
		g.Go(func() error { return l.supervisorOf(p, own).Kill(ctx, p.Name) })
	}
	if !there {
		return nil, fmt.Errorf("%s has no %s", node, only)
	}
	return killed, g.Wait()
}

// supervisorOf returns the supervisor of p: the lab's for daemons, the agent's for instances.
func (l *Lab) supervisorOf(p Process, own *process.Supervisor) *process.Supervisor {
	if p.Part == PartRedis || p.Part == PartSentinel {
		return own
	}
	return l.units
}

// Start starts a node's stopped daemons and returns them. The agent then restarts the instances in
// its goal.
func (l *Lab) Start(ctx context.Context, node string) ([]Process, error) {
	i, err := l.node(node)
	if err != nil {
		return nil, err
	}
	var started []Process
	for _, u := range l.daemons(i) {
		before, err := processStatus(ctx, l.units, node, u.Name)
		if err != nil {
			return started, err
		}
		if before.State == fleet.UnitActive {
			continue
		}
		if before.Part == PartProxy { // the fleet key may have been replaced
			if err := l.writeProxyKey(node); err != nil {
				return started, err
			}
		}
		if err := l.units.Start(ctx, u); err != nil {
			return started, err
		}
		after, err := processStatus(ctx, l.units, node, u.Name)
		if err != nil {
			return started, err
		}
		started = append(started, after)
	}
	return started, nil
}

// stopUnit stops a unit, killing it if it does not exit in time.
func stopUnit(ctx context.Context, s *process.Supervisor, name fleet.InstanceID) error {
	asking, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	err := s.Stop(asking, name)
	if errors.Is(err, process.ErrStillRunning) && ctx.Err() == nil {
		err = s.Kill(ctx, name)
	}
	return err
}
