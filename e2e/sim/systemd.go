package sim

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// fenceWait is the boot fence timeout of the shipped unit.
const fenceWait = 20 * time.Second

// systemd runs a host's instances, either as units with Restart=always and a boot fence before each
// server, or as plain processes without restarts.
type systemd struct {
	w    *World
	node *node
	// ctx ends with the run.
	ctx context.Context
	// closing is set from the beginning of a shutdown until the power is off.
	closing atomic.Bool

	mu          sync.Mutex
	units       map[fleet.InstanceID]*unit
	supervisors map[*supervisor]struct{}
	// packaged are the distribution's units.
	packaged []*packaged
}

// unit is one instance.
type unit struct {
	fleet.Unit
	process    *redismodel.Process
	invocation int
	state      fleet.UnitState
	exit       string
	retired    bool
	// stopped keeps the unit down until the next start or boot.
	stopped bool
	// stopping is the process for which the stop hook has been started.
	stopping *redismodel.Process
	// busy is true while a start is running or pending.
	busy bool
	// kick skips the restart delay.
	kick chan struct{}
	// fence is the running boot fence, if any.
	fence *process
}

// startWithRetry starts a unit and retries like Restart=always.
func (s *systemd) startWithRetry(u *unit, wait time.Duration) {
	s.mu.Lock()
	name := u.Name
	s.mu.Unlock()
	for ; s.ctx.Err() == nil; wait = time.Second {
		wait += s.w.random.between(time.Millisecond, 4*time.Millisecond, "systemd", s.node.host, string(name), fmt.Sprint(s.w.now()))
		if !s.restartSec(u, wait) {
			break
		}
		s.mu.Lock()
		retired := u.retired || u.stopped
		if !retired {
			u.state = fleet.UnitActivating
		}
		s.mu.Unlock()
		if retired { // systemctl stop also cancels a pending start
			break
		}
		if s.w.isOff(s.node.host) || s.ctx.Err() != nil {
			break
		}
		if strings.HasPrefix(string(name), "redis-") {
			if err := s.fence(u, name); err != nil {
				s.w.trace(s.node.name+"/systemd", "%s is not started: %v", name, err)
				s.mu.Lock()
				u.state, u.exit = fleet.UnitFailed, "exit status 4"
				ended := u.retired || u.stopped
				s.mu.Unlock()
				if ended {
					break
				}
				s.notifyAgents(name)
				continue
			}
		}
		if err := s.launch(u); err == nil {
			return
		}
		s.mu.Lock()
		u.busy = true
		s.mu.Unlock()
	}
	s.mu.Lock()
	u.state, u.busy = fleet.UnitInactive, false
	s.mu.Unlock()
}

// restartSec waits for the restart delay or an explicit start. It returns false if the run is over.
func (s *systemd) restartSec(u *unit, wait time.Duration) bool {
	select {
	case <-u.kick:
	default:
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-u.kick:
	case <-s.ctx.Done():
		return false
	}
	return true
}

// fence runs the real boot fence in its own process, like ExecStartPre.
func (s *systemd) fence(u *unit, id fleet.InstanceID) error {
	p := s.w.process(s.ctx, s.node.name+"/fence", s.node.host)
	defer p.kill()
	s.mu.Lock()
	u.fence = p
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		u.fence = nil
		s.mu.Unlock()
	}()
	start, err := boot.Fence(p.ctx, boot.Options{
		Config: s.w.agentConfig(s.node), Instance: id, Wait: fenceWait, Hook: p.hook, Network: hookNetwork{p},
		FindEngine: redismodel.FindEngine, Clock: s.w.clockOf(s.node.host),
		OnHeld: func(h boot.Held) { s.w.cover.rule("held: " + h.Rule); s.w.trace(p.name, "%s", h.Error()) },
	})
	if err != nil {
		return err
	}
	if p.dead() {
		return errKilled
	}
	s.w.cover.rule("starts: " + start.Rule)
	s.w.trace(p.name, "%s", start)
	return nil
}

// launch executes the engine.
func (s *systemd) launch(u *unit) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	u.busy = false
	if u.state == fleet.UnitActive {
		return nil
	}
	u.invocation++
	name, at := u.Name, u.invocation
	p, err := s.w.redis.Start(redismodel.Program{
		Path: u.Argv[0], Conf: u.Argv[1], Sentinel: slices.Contains(u.Argv, "--sentinel"),
		Exited: func(e redismodel.Exit) { s.exited(name, at, e) }, Stopping: func() { s.notifyAgents(name) },
	})
	if err != nil {
		u.state, u.exit = fleet.UnitFailed, "exit status 1"
		s.w.trace(s.node.name+"/systemd", "%s does not start: %v", name, err)
		return fmt.Errorf("%s did not start: %w", name, err)
	}
	u.process, u.state, u.exit = p, fleet.UnitActive, ""
	s.w.trace(s.node.name+"/systemd", "%s runs", name)
	if name == "sentinel-main-26379" && !s.node.twin {
		s.w.checker.sentinelRuns(s.node)
	}
	return nil
}

// exited records an exit and schedules a restart if systemd would.
func (s *systemd) exited(id fleet.InstanceID, invocation int, e redismodel.Exit) {
	s.w.trace(s.node.name+"/systemd", "%s ended: %s", id, e.Reason)
	s.mu.Lock()
	u := s.units[id]
	if u.invocation != invocation {
		s.mu.Unlock()
		return
	}
	u.state, u.exit = fleet.UnitFailed, exitText(e)
	again := !s.node.process && !u.busy && !u.retired && !u.stopped && !s.w.isOff(s.node.host) && s.ctx.Err() == nil
	if again {
		u.busy = true
	}
	s.mu.Unlock()
	s.w.ledger.poll()
	s.w.cluster.recordExit(s.node, id, e)
	s.notifyAgents(id)
	if again {
		s.w.waits.Go(func() { s.startWithRetry(u, time.Second) })
	}
}

func exitText(e redismodel.Exit) string {
	if e.Signal != 0 {
		return "signal: " + e.Signal.String()
	}
	return fmt.Sprintf("exit status %d", e.Status)
}

// notifyAgents notifies the listening agents without blocking.
func (s *systemd) notifyAgents(id fleet.InstanceID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for su := range s.supervisors {
		select {
		case su.exits <- id:
		default:
		}
	}
}

// boots starts the enabled units after a power loss.
func (s *systemd) boots() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node.process {
		return
	}
	for _, id := range s.ids() {
		u := s.units[id]
		if u.state != fleet.UnitActive && !u.busy && !u.retired {
			u.busy, u.stopped = true, false
			s.w.waits.Go(func() { s.startWithRetry(u, 0) })
		}
	}
}

func (s *systemd) ids() []fleet.InstanceID {
	var ids []fleet.InstanceID
	for id := range s.units {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// find returns the first running instance whose name has the prefix, or nil.
func (s *systemd) find(prefix string) *redismodel.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range s.ids() {
		if strings.HasPrefix(string(id), prefix) && s.units[id].state == fleet.UnitActive {
			return s.units[id].process
		}
	}
	for _, p := range s.packaged {
		if strings.HasPrefix(string(p.instance), prefix) && p.runs() {
			return p.process
		}
	}
	return nil
}

func (s *systemd) owner(port int) (netport.Process, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range s.ids() {
		u := s.units[id]
		if u.state == fleet.UnitActive && u.process.Addr().Port == port {
			return netport.Process{PID: u.process.PID(), Name: "redis-server", Dir: filepath.Dir(u.Argv[1])}, true
		}
	}
	for _, p := range s.packaged {
		if p.runs() && p.process.Addr().Port == port {
			return netport.Process{PID: p.process.PID(), Name: "redis-server", Dir: filepath.Dir(p.conf)}, true
		}
	}
	return netport.Process{}, false
}

// forget removes all units after a disk loss.
func (s *systemd) forget() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		if u.state == fleet.UnitActive {
			return errors.New("a unit still runs")
		}
	}
	for _, u := range s.units {
		u.retired = true // cancel a start left pending by the power loss
	}
	clear(s.units)
	return nil
}
