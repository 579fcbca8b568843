package redismodel

import (
	"slices"
	"time"
)

// Cut blocks traffic from one host to another, in that direction only. As with TCP, blocked
// messages arrive after Heal, with a backoff that grows during the partition.
func (w *World) Cut(from, to string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.path(from, to).cut = true
}

// Heal reverts Cut.
func (w *World) Heal(from, to string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.path(from, to).cut = false
}

// PowerOff kills all processes of a host without notifying their peers. Data written since the last
// fsync is lost.
func (w *World) PowerOff(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.host(name)
	h.off, h.frozen = true, false
	h.boots++
	for _, p := range slices.Clone(w.procs) {
		if p.host == name && p.running {
			p.lose()
		}
	}
	boots := h.boots
	w.after(keepalive, func() { w.dropClientsOf(name, boots) })
}

// keepalive is the tcp-keepalive of redfleet's redis.conf.
const keepalive = 60 * time.Second

// dropClientsOf closes the idle connections that a host's clients had before it lost power, as keepalive does.
func (w *World) dropClientsOf(host string, boots int) {
	for _, p := range slices.Clone(w.procs) {
		for _, c := range slices.Clone(p.conns) {
			if _, client := c.state.(*session); client && !c.gone && c.peer != nil && c.peer.host == host && c.peer.boots < boots {
				c.drop()
				c.notifyOwner()
			}
		}
	}
}

// PowerOn makes a host reachable again. It starts no processes.
func (w *World) PowerOn(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.host(name).off = false
}

// Freeze suspends a host and its processes, like a paused virtual machine.
func (w *World) Freeze(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.host(name).frozen = true
}

// Thaw reverts Freeze.
func (w *World) Thaw(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.host(name).frozen = false
	for _, p := range slices.Clone(w.procs) {
		if p.host == name {
			p.resume()
		}
	}
}

// ReadOnly sets whether the instances' writes under dir fail.
func (w *World) ReadOnly(dir string, yes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.disk.readOnly[dir] = yes
}

// Reject sets whether a server fails the writes that its master sends, like an engine that lacks the command.
func (p *Process) Reject(yes bool) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.body.(*server).rejects = yes
}

// Overflow disconnects a master's replicas and moves its backlog past them, so that each needs a full sync.
func (p *Process) Overflow() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s := p.body.(*server)
	p.do(func() {
		s.dropReplicas()
		s.feed([]string{pingText})
		s.backlog, s.kept, s.from = nil, 0, s.offset+1
	})
}

// RewriteAOF starts a rewrite, as a server does when its AOF has grown.
func (p *Process) RewriteAOF() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.do(func() {
		if s := p.body.(*server); s.aof.state == aofOn && !s.loading() {
			s.rewriteCommand()
		}
	})
}
