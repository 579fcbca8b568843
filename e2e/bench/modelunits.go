package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// modelUnits supervises a node's simulated instances, as internal/sys/process does real ones.
type modelUnits struct {
	world *redismodel.World
	// turns throttles polling, unless it is nil.
	turns <-chan time.Time
	exits chan fleet.InstanceID
	// touched counts instance starts and stops.
	touched atomic.Int64

	mu    sync.Mutex
	units map[fleet.InstanceID]*redismodel.Process
}

func newModelUnits(w *redismodel.World, turns <-chan time.Time) *modelUnits {
	return &modelUnits{world: w, turns: turns, exits: make(chan fleet.InstanceID, 16), units: map[fleet.InstanceID]*redismodel.Process{}}
}

// Start starts a unit unless it is running.
func (m *modelUnits) Start(_ context.Context, u fleet.Unit) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.units[u.Name]; p != nil && !ended(p) {
		return nil
	}
	p, err := m.world.Start(redismodel.Program{
		Conf: u.Argv[1], Sentinel: slices.Contains(u.Argv, "--sentinel"),
		Exited: func(redismodel.Exit) {
			select {
			case m.exits <- u.Name:
			default: // the agent already has a pending notification
			}
		},
	})
	if err != nil {
		return fmt.Errorf("%s did not start: %w", u.Name, err)
	}
	m.units[u.Name] = p
	m.touched.Add(1)
	return nil
}

// Stop sends SIGTERM and waits for the unit to exit.
func (m *modelUnits) Stop(ctx context.Context, id fleet.InstanceID) error {
	m.mu.Lock()
	p := m.units[id]
	m.mu.Unlock()
	if p == nil {
		return nil
	}
	m.touched.Add(1)
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s is still running: %w", id, ctx.Err())
	}
}

// server returns the node's redis-server, or nil.
func (m *modelUnits) server() *redismodel.Process {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.units {
		if strings.HasPrefix(string(id), string(fleet.KindRedis)+"-") {
			return p
		}
	}
	return nil
}

// Retire only stops the unit, because nothing else would start it.
func (m *modelUnits) Retire(ctx context.Context, id fleet.InstanceID) error { return m.Stop(ctx, id) }

// Status returns a unit's state. Every agent poll starts here, so it also throttles polling.
func (m *modelUnits) Status(ctx context.Context, id fleet.InstanceID) (fleet.UnitStatus, error) {
	if m.turns != nil {
		select {
		case <-m.turns:
		case <-ctx.Done():
			return fleet.UnitStatus{}, ctx.Err()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch p := m.units[id]; {
	case p == nil:
		return fleet.UnitStatus{State: fleet.UnitInactive}, nil
	case ended(p):
		return fleet.UnitStatus{State: fleet.UnitFailed, Exit: p.Exit().Reason}, nil
	default:
		return fleet.UnitStatus{State: fleet.UnitActive, PID: p.PID(), Invocation: fmt.Sprint(p.PID())}, nil
	}
}

// Exits returns the channel of exited units.
func (m *modelUnits) Exits() <-chan fleet.InstanceID { return m.exits }

// Close stops nothing.
func (m *modelUnits) Close() error { return nil }

func ended(p *redismodel.Process) bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}
