// Package modelnode gives a real agent a simulated Redis and Sentinel in real time, so that one process can run
// hundreds of nodes.
package modelnode

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// Node is an agent's network and the supervisor of its simulated instances.
type Node struct {
	// Turns, if set, makes each poll of the agent's main loop wait for a tick. Nodes that share a ticker are limited
	// together. Position tracking and statistics keep their own pace.
	Turns atomic.Pointer[time.Ticker]
	// Touched counts instance starts and stops.
	Touched atomic.Int64

	world   *redismodel.World
	address string
	exits   chan fleet.InstanceID

	mu    sync.Mutex
	units map[fleet.InstanceID]*redismodel.Process
	// serverDir is the directory of the node's redis-server.
	serverDir string
}

// NewWorld returns a world without latency for the nodes of one group. The caller must run it.
func NewWorld(seed int) *redismodel.World {
	noDelay := func(string, string, float64) time.Duration { return 0 }
	return redismodel.New(redismodel.Options{Seed: uint64(seed), NoTilt: true, Delay: noDelay})
}

// New returns the node with that address in w.
func New(w *redismodel.World, address string) *Node {
	return &Node{world: w, address: address, exits: make(chan fleet.InstanceID, 16),
		units: map[fleet.InstanceID]*redismodel.Process{}}
}

// Outside returns the dependencies of the node's agent.
func (n *Node) Outside() agent.Outside {
	return agent.Outside{
		Network: n, FindEngine: redismodel.FindEngine, Supervisor: n, MachineID: n.address,
		Preflight: func(context.Context, fleet.Goal) preflight.Document { return preflight.Document{OK: true} },
	}
}

// DialContext connects to an instance.
func (n *Node) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.world.DialContext(ctx, n.address, network, addr)
}

// Local accepts every address as local.
func (n *Node) Local(netip.Addr) error { return nil }

// Owner reports that no other process owns the port.
func (n *Node) Owner(netip.AddrPort) (netport.Process, bool) { return netport.Process{}, false }

// Listen opens a real listener for the role checks.
func (n *Node) Listen(ctx context.Context, network, addr string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, network, addr)
}

// Start starts a unit unless it is running.
func (n *Node) Start(_ context.Context, u fleet.Unit) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.units[u.Name]; p != nil && !ended(p) {
		return nil
	}
	p, err := n.world.Start(redismodel.Program{
		Conf: u.Argv[1], Sentinel: slices.Contains(u.Argv, "--sentinel"),
		Exited: func(redismodel.Exit) {
			select {
			case n.exits <- u.Name:
			default: // the agent already has a pending notification
			}
		},
	})
	if err != nil {
		return fmt.Errorf("%s did not start: %w", u.Name, err)
	}
	n.units[u.Name] = p
	if isServer(u.Name) {
		n.serverDir = u.Dir
	}
	n.Touched.Add(1)
	return nil
}

// Stop sends SIGTERM and waits for the unit to exit.
func (n *Node) Stop(ctx context.Context, id fleet.InstanceID) error {
	n.mu.Lock()
	p := n.units[id]
	n.mu.Unlock()
	if p == nil {
		return nil
	}
	n.Touched.Add(1)
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s is still running: %w", id, ctx.Err())
	}
}

// Server returns the node's redis-server, or nil.
func (n *Node) Server() *redismodel.Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, p := range n.units {
		if isServer(id) {
			return p
		}
	}
	return nil
}

func isServer(id fleet.InstanceID) bool {
	return strings.HasPrefix(string(id), string(fleet.KindRedis)+"-")
}

// CheckTracked returns an error unless the agent has recorded the position of its server's data.
func (n *Node) CheckTracked() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, err := os.Stat(filepath.Join(n.serverDir, "position.json")); err != nil {
		return fmt.Errorf("the agent at %s has recorded no position: %w", n.address, err)
	}
	return nil
}

// Retire only stops the unit, because nothing else would start it.
func (n *Node) Retire(ctx context.Context, id fleet.InstanceID) error { return n.Stop(ctx, id) }

// Status returns a unit's state. Every agent poll starts here, so it also throttles polling.
func (n *Node) Status(ctx context.Context, id fleet.InstanceID) (fleet.UnitStatus, error) {
	if turns := n.Turns.Load(); turns != nil {
		select {
		case <-turns.C:
		case <-ctx.Done():
			return fleet.UnitStatus{}, ctx.Err()
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch p := n.units[id]; {
	case p == nil:
		return fleet.UnitStatus{State: fleet.UnitInactive}, nil
	case ended(p):
		return fleet.UnitStatus{State: fleet.UnitFailed, Exit: p.Exit().Reason}, nil
	default:
		return fleet.UnitStatus{State: fleet.UnitActive, PID: p.PID(), Invocation: fmt.Sprint(p.PID())}, nil
	}
}

// Exits returns the channel of exited units.
func (n *Node) Exits() <-chan fleet.InstanceID { return n.exits }

// Close stops nothing.
func (n *Node) Close() error { return nil }

func ended(p *redismodel.Process) bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}
