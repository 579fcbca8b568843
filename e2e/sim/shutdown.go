package sim

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Clean shutdowns of a node, which boots again after For.
const (
	// ShutDown runs the stop hook of each server while the agent is still up, as redfleet-handover.service arranges.
	ShutDown Kind = "shut-down"
	// ShutDownAgentFirst stops the agent before the hook runs, so a master stops without a switchover.
	ShutDownAgentFirst Kind = "shut-down-agent-first"
)

const (
	// yieldWait and stopTimeout are shorter than in the shipped units, to fit into a run.
	yieldWait   = 5 * time.Second
	stopTimeout = 15 * time.Second
)

var errShuttingDown = errors.New("the host is shutting down (simulation)")

// shutDown begins a shutdown, and returns a function that boots the node once it is off.
func (w *World) shutDown(e Event, n *node) (undo func(), happened bool) {
	s := w.systemd[n.host]
	if w.isOff(n.host) || w.frozen(n.host) != nil || s.closing.Swap(true) {
		return nil, false
	}
	// Another fault can cut the power meanwhile. It then boots the node too.
	bootID := func() string { id, _, _ := w.clockOf(n.host)(); return id }
	began, done := bootID(), make(chan bool, 1)
	w.waits.Go(func() {
		if e.Kind == ShutDownAgentFirst {
			w.stopAgent(n)
		}
		servers, sentinels := s.cancelStarts()
		var all sync.WaitGroup
		for i, id := range slices.Sorted(maps.Keys(servers)) {
			all.Go(func() {
				pause(s.ctx, time.Duration(i+1)*(time.Millisecond+29*time.Nanosecond))
				s.stopServer(id, servers[id])
			})
		}
		all.Wait()
		for _, p := range sentinels {
			p.Signal(syscall.SIGTERM)
		}
		pause(s.ctx, 20*time.Millisecond+31*time.Nanosecond)
		ours := bootID() == began
		if ours {
			w.powerOff(n)
		}
		done <- ours
	})
	return func() {
		if <-done {
			pause(s.ctx, 100*time.Millisecond)
			w.powerOn(n)
		}
	}, true
}

func (w *World) stopAgent(n *node) {
	for _, p := range w.running(n.name + "/agent") {
		p.kill()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hostOf(n.host).daemonsStopped = true
}

// cancelStarts keeps all units from starting again, and returns the running instances.
func (s *systemd) cancelStarts() (servers map[fleet.InstanceID]*redismodel.Process, sentinels []*redismodel.Process) {
	s.endFences()
	s.mu.Lock()
	defer s.mu.Unlock()
	servers = map[fleet.InstanceID]*redismodel.Process{}
	for _, id := range s.ids() {
		u := s.units[id]
		switch u.stopped = true; {
		case u.state != fleet.UnitActive:
		case strings.HasPrefix(string(id), "redis-"):
			servers[id] = u.process
		default:
			sentinels = append(sentinels, u.process)
		}
	}
	return servers, sentinels
}

// stopServer stops a server's unit, unless that is in progress, and waits for the server to exit.
func (s *systemd) stopServer(id fleet.InstanceID, server *redismodel.Process) {
	s.mu.Lock()
	u := s.units[id]
	first := u != nil && u.stopping != server
	if first {
		u.stopping = server
	}
	s.mu.Unlock()
	if first {
		s.execStop(id, server)
	}
	select {
	case <-server.Done():
	case <-s.ctx.Done():
	case <-time.After(stopTimeout):
	}
}

// execStop runs the ExecStop commands of a server's unit: the real stop hook, then SIGTERM.
func (s *systemd) execStop(id fleet.InstanceID, server *redismodel.Process) {
	s.notifyAgents(id)
	p := s.w.process(s.ctx, s.node.name+"/yield-"+string(id), s.node.host)
	result, err := boot.Yield(p.ctx, boot.Options{
		Config: s.w.agentConfig(s.node), Instance: id, Wait: yieldWait, Hook: p.hook, Network: hookNetwork{p},
		FindEngine: redismodel.FindEngine, Clock: s.w.clockOf(s.node.host), Stops: true,
	})
	p.kill()
	s.w.trace(p.name, "%s %v", result, err)
	s.w.cluster.recordSIGTERM(s.node, id)
	s.w.waits.Go(func() { s.end(server) })
}

// hookNetwork lets the boot fence and the stop hook connect to the agent's listener, which is not on the modelled network.
type hookNetwork struct{ *process }

// DialContext connects to a daemon or an instance.
func (h hookNetwork) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	h.w.mu.Lock()
	daemon := h.w.bound[addr]
	h.w.mu.Unlock()
	if daemon == nil || daemon.dead() {
		return h.process.DialContext(ctx, network, addr)
	}
	conn, other := net.Pipe()
	return conn, other.Close()
}
