package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// execute executes an event and undoes it after e.For, or at the end of the schedule. self is the
// process that reached the event's label.
func (w *World) execute(e Event, self *process) {
	switch {
	case e.Kind == MoveMaster:
		w.waits.Go(func() { w.moveMaster(e) })
		return
	case slices.Contains(retriedKinds, e.Kind), e.Kind == LeaveMaster:
		w.waits.Go(func() { w.operate(e) })
		return
	case e.Kind == CrashAfterReturn:
		w.waits.Go(func() { w.crashAfterReturns(w.checker.ctx, e) })
		return
	case e.Kind == RollOut:
		w.waits.Go(func() { w.retryUntilAccepted(e, w.rollOut()) })
		return
	case e.Kind == Upgrade:
		w.waits.Go(func() { w.retryUntilAccepted(e, upgradeEngine(w)) })
		return
	case e.Kind == RaiseLevel:
		w.waits.Go(func() { w.retryUntilAccepted(e, w.raiseLevel()) })
		return
	case e.Kind == DrainNode:
		w.waits.Go(func() { w.drainAndReboot(e) })
		return
	case slices.Contains(groupKinds(), e.Kind):
		w.waits.Go(func() { w.changeGroup(e) })
		return
	case e.Kind == ScaleCluster:
		w.waits.Go(func() { w.retryCommand(e, w.scale(e)) })
		return
	case slices.Contains(securityKinds(), e.Kind):
		w.waits.Go(func() { w.retryUntilAccepted(e, w.securityCommand(e)) })
		return
	case e.Kind == AdoptGroup:
		w.waits.Go(func() { w.retryCommand(e, w.adoption) })
		return
	case e.Kind == PauseOperation, e.Kind == AbortOperation:
		w.waits.Go(func() { w.hold(e) })
		return
	case e.Kind == RecoverFleet:
		w.waits.Go(func() { w.recoverFleet(e) })
		return
	}
	w.pollCopies()
	undo, happened := w.inject(e, self)
	if !happened {
		w.trace("fault", "%s finds nothing", e)
		return
	}
	w.cover.fault(e.Kind)
	w.membership.markStale(w, e)
	w.trace("fault", "%s", e)
	if undo == nil {
		return
	}
	left := min(e.For, w.schedule.healedBy(e, w.now())-w.now())
	w.waits.Go(func() {
		pause(w.checker.ctx, left)
		w.trace("healed", "%s", e)
		undo()
	})
}

// inject injects a fault and reports whether it found a target. undo may be nil.
func (w *World) inject(e Event, self *process) (undo func(), happened bool) {
	if w.now() >= w.schedule.end() || !w.synchronous.admits(e, self) {
		return nil, false
	}
	switch e.Kind {
	case KillSelf, FreezeSelf, KillAgent, FreezeAgent, KillCoordinator, FreezeLeader:
		return w.hitDaemon(e, self)
	case KillRedis, KillSentinel, StopRedis, StopAbort, FreezeRedis, BlockRedis:
		return w.hitInstance(e, self)
	case FreezeHost, PowerOff, PowerOffAll, Cut, CutOneWay, Isolate, Slow:
		return w.hitMachine(e, self)
	case LoseData, LoseDisk, ReadOnly, Duplicate:
		return w.hitNode(e, self)
	case ShutDown, ShutDownAgentFirst:
		return w.shutDown(e, w.nodeOf(e, self))
	case CopyDisk, RollBackData, RollBackDisk, WipeData:
		return nil, w.replaceFiles(e.Kind, w.nodeOf(e, self), w.instanceOf(e))
	case StopAgent, KillProxy, ReplaceProxy, FreezeProxy, Publish, RejectWrites, Overflow, RewriteAOF:
		return w.hitSynchronous(e, w.nodeOf(e, self))
	case RestartRedis:
		return w.restartUnit(w.nodeOf(e, self), w.instanceOf(e))
	case KillRestart:
		return w.killAndRestart(e, self)
	case LoseNodesConf:
		return nil, w.loseNodesConf(e, w.nodeOf(e, self))
	case EndInSync:
		return nil, w.endInSync(e)
	case RestoreDump:
		return nil, w.restore(w.nodeOf(e, self))
	case Apply, ApplyMore, ApplyAgain:
		w.clients.apply(e.Kind)
		return nil, true
	default:
		return w.hitConsul(e, self)
	}
}

func (w *World) hitDaemon(e Event, self *process) (func(), bool) {
	targets := []*process{self}
	switch e.Kind {
	case KillAgent, FreezeAgent:
		targets = w.running(e.Target + "/agent")
	case KillCoordinator, FreezeLeader:
		targets = w.running(e.Target)
	}
	if len(targets) == 0 || targets[0] == nil {
		return nil, false
	}
	p := targets[0]
	w.successors.disturbed.Store(p.host, w.now()+e.For)
	freezes := slices.Contains([]Kind{FreezeSelf, FreezeAgent, FreezeLeader}, e.Kind)
	if strings.HasSuffix(p.name, "/agent") {
		lasts := restartDelay
		if freezes {
			lasts = min(e.For, w.schedule.healedBy(e, w.now())-w.now())
		}
		w.ledger.recordAgentFault(p.host, lasts)
	}
	if freezes {
		p.freeze()
		return p.resume, true
	}
	p.kill()
	return nil, true
}

// nodeOf returns the node that e targets.
func (w *World) nodeOf(e Event, self *process) *node {
	if m, found := w.targetOf(e); found {
		return m.node
	}
	name := e.Target
	switch {
	case name == "self" && self != nil:
		name, _, _ = strings.Cut(self.name, "/")
	case name == "master":
		name = w.checker.masterNode()
	}
	for _, n := range w.nodes {
		if n.name == name {
			return n
		}
	}
	return w.nodes[int(w.random.source("any node", e.String()).Uint32())%nodeCount]
}

func (w *World) hitInstance(e Event, self *process) (func(), bool) {
	kind := "redis-"
	if e.Kind == KillSentinel {
		kind = "sentinel-"
	} else if w.schedule.Cluster > 0 {
		kind = string(w.instanceOf(e))
	}
	n := w.nodeOf(e, self)
	p := w.systemd[n.host].find(kind)
	if p == nil {
		return nil, false
	}
	switch e.Kind {
	case StopRedis:
		w.cluster.recordSIGTERM(n, fleet.InstanceID(kind))
		p.PingReplicas()
		p.Signal(syscall.SIGTERM)
	case StopAbort:
		p.PingReplicas()
		p.Signal(syscall.SIGTERM)
		return p.AbortShutdown, true
	case FreezeRedis:
		p.Signal(syscall.SIGSTOP)
		check := w.watchHang(n, p)
		return func() { check(); p.Signal(syscall.SIGCONT) }, true
	case BlockRedis:
		return p.Block(), true
	default:
		p.Signal(syscall.SIGKILL)
	}
	return nil, true
}

func (w *World) hitMachine(e Event, self *process) (func(), bool) {
	n := w.nodeOf(e, self)
	switch e.Kind {
	case FreezeHost:
		w.freezeHost(n.host)
		return func() { w.thawHost(n.host) }, true
	case PowerOff:
		if w.isOff(n.host) {
			return nil, false
		}
		w.powerOff(n)
		return func() { w.powerOn(n) }, true
	case PowerOffAll:
		return w.powerOffAll(e), true
	case Slow:
		w.slow.Add(1)
		return func() { w.slow.Add(-1) }, true
	}
	var from, to []string
	for _, other := range w.nodes {
		if other != n && (e.Kind == Isolate || other.name == e.Other) {
			from, to = append(from, n.host), append(to, other.host)
			if e.Kind != CutOneWay {
				from, to = append(from, other.host), append(to, n.host)
			}
		}
	}
	if e.Kind == Isolate {
		from, to = append(from, n.host, clientHost), append(to, clientHost, n.host)
		w.setConsul(n.host, consulLost)
	}
	for i := range from {
		w.cut(from[i], to[i], 1)
	}
	return func() {
		for i := range from {
			w.cut(from[i], to[i], -1)
		}
		if e.Kind == Isolate {
			w.setConsul(n.host, consulUp)
		}
	}, true
}

// cut adjusts the reference count of a one-way partition.
func (w *World) cut(from, to string, by int) {
	w.mu.Lock()
	key := from + ">" + to
	w.cuts[key] += by
	reasons := w.cuts[key]
	w.mu.Unlock()
	if reasons > 0 {
		w.redis.Cut(from, to)
	} else {
		w.redis.Heal(from, to)
	}
}

// powerOffAll powers off all nodes and returns a function that boots them in random order.
func (w *World) powerOffAll(e Event) func() {
	var off []*node // excludes nodes that another fault powered off
	for _, n := range w.nodes {
		if !w.isOff(n.host) {
			w.powerOff(n)
			off = append(off, n)
		}
	}
	return func() {
		for i, at := range w.random.source("boot order", e.String()).Perm(len(off)) {
			n := off[at]
			w.waits.Go(func() {
				pause(w.checker.ctx, time.Duration(i)*w.random.between(0, 4*time.Second, "boot gap", n.name))
				w.powerOn(n)
			})
		}
	}
}

func (w *World) powerOff(n *node) {
	w.mu.Lock()
	h := w.hostOf(n.host)
	h.off, h.daemonsStopped = true, false
	h.boot++
	w.mu.Unlock()
	w.systemd[n.host].closing.Store(false)
	w.redis.PowerOff(n.host)
	for _, kind := range []string{"/agent", "/fence", "/proxy"} {
		for _, p := range w.running(n.name + kind) {
			p.kill()
		}
	}
	for _, id := range w.serversOn(n) {
		for _, p := range w.running(n.name + "/yield-" + string(id)) {
			p.kill()
		}
	}
	w.systemd[n.host].endFences()
}

func (w *World) powerOn(n *node) {
	w.mu.Lock()
	h := w.hostOf(n.host)
	h.off, h.booted = false, time.Now()
	w.mu.Unlock()
	w.redis.PowerOn(n.host)
	w.systemd[n.host].boots()
}

func (w *World) freezeHost(name string) {
	w.mu.Lock()
	h := w.hostOf(name)
	if h.thaw == nil {
		h.thaw = make(chan struct{})
	}
	w.mu.Unlock()
	w.redis.Freeze(name)
}

func (w *World) thawHost(name string) {
	w.mu.Lock()
	h := w.hostOf(name)
	if h.thaw != nil {
		close(h.thaw)
		h.thaw = nil
	}
	w.mu.Unlock()
	w.redis.Thaw(name)
}

// clockOf returns a host's boot ID and monotonic clock.
func (w *World) clockOf(name string) func() (string, time.Duration, error) {
	return func() (string, time.Duration, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		h := w.hostOf(name)
		return fmt.Sprint(h.boot), time.Since(w.began), nil
	}
}

// hitNode injects a disk fault or clones the node. Files are removed while the node is off.
func (w *World) hitNode(e Event, self *process) (func(), bool) {
	n, id := w.nodeOf(e, self), w.instanceOf(e)
	switch e.Kind {
	case ReadOnly:
		dir := n.instanceDir(id)
		w.redis.ReadOnly(dir, true)
		return func() { w.redis.ReadOnly(dir, false) }, true
	case Duplicate:
		return nil, w.duplicate(n)
	}
	if w.isOff(n.host) {
		return nil, false
	}
	w.powerOff(n)
	for _, lost := range w.serversOn(n) {
		if lost == id || e.Kind == LoseDisk {
			w.ledger.recordDiskFault(n, lost, nil, false)
		}
	}
	w.cluster.recordWipe(n, id, e.Kind == LoseDisk)
	return func() {
		w.loseFiles(e, n, id)
		w.powerOn(n)
	}, true
}

// loseFiles wipes the disk, or one instance's data, of a powered-off node.
func (w *World) loseFiles(e Event, n *node, id fleet.InstanceID) {
	if e.Kind == LoseDisk {
		unaware := staleSentinels(w.members())
		for _, dir := range []string{n.dataDir(), n.stateDir()} {
			if err := wipe(dir); err != nil {
				w.fail("simulation", "%v", err)
			}
		}
		w.checker.recordWipe(n, unaware)
		if err := w.systemd[n.host].forget(); err != nil {
			w.fail("simulation", "%v", err)
		}
	} else {
		for _, name := range []string{"dump.rdb", "appendonlydir"} {
			_ = os.RemoveAll(filepath.Join(n.instanceDir(id), name))
		}
	}
}
