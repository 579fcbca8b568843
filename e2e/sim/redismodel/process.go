package redismodel

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Program describes a redis-server or redis-sentinel to start.
type Program struct {
	// Path is the binary, which determines the reported version.
	Path string
	// Conf is the configuration file.
	Conf     string
	Sentinel bool
	// Exited, if not nil, is called once when the process exits, without the World's lock held.
	Exited func(Exit)
	// Stopping is called likewise whenever a shutdown begins. It models the notification to
	// systemd.
	Stopping func()
}

// Exit describes how a process exited. Status applies only if Signal is 0.
type Exit struct {
	Status int
	Signal syscall.Signal
	// Reason is the last message that Redis would log.
	Reason string
}

// Process is one running program.
type Process struct {
	w    *World
	id   int
	prog Program
	host string
	addr fleet.Addr
	name string

	listeners listeners
	// credentials is nil if the process has never used TLS.
	credentials *credentials

	body             body
	running, stopped bool
	exit             Exit
	done             chan struct{}
	// blocked counts the forks and saves that keep the process from handling events.
	blocked int
	// wakeUps counts how often it has been able to run again.
	wakeUps int64
	// waiting queues events while the process is frozen or blocked.
	waiting []func()
	// awaits is the only connection served during a blocking command. awaited queues its events
	// while the process is frozen.
	awaits  *conn
	awaited []func()
	conns   []*conn
	random  *rand.Rand
}

// body implements a server or sentinel. Its methods are called with the World's lock held.
type body interface {
	// boot starts the program. An error is fatal.
	boot() error
	// accepted handles a new incoming connection, and opened a completed dial.
	accepted(*conn)
	opened(*conn)
	// received handles one command or reply.
	received(*conn, message)
	// closed handles a disconnect or a failed dial.
	closed(*conn)
	// terminate handles SIGTERM.
	terminate()
}

// Start runs a program and returns once it is listening. It returns an error if Redis would fail at
// startup, for example on an invalid file or an address in use.
func (w *World) Start(prog Program) (*Process, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	conf, err := readConf(&w.disk, prog.Conf)
	if err != nil {
		return nil, err
	}
	w.pids++
	p := &Process{
		w: w, id: w.pids, prog: prog, addr: conf.addr(), host: conf.addr().Host,
		running: true, done: make(chan struct{}),
	}
	p.name = p.addr.String()
	p.random = w.source(fmt.Sprintf("process %s %t", p.name, prog.Sentinel))
	if w.host(p.host).off {
		return nil, fmt.Errorf("host %s is off", p.host)
	}
	if err := p.configure(conf.directive); err != nil {
		return nil, err
	}
	if prog.Sentinel {
		p.body = newSentinel(p, conf)
	} else {
		p.body = newServer(p, conf)
	}
	if err := p.body.boot(); err != nil {
		p.listen(listeners{})
		return nil, err
	}
	w.procs = append(w.procs, p)
	return p, nil
}

// PID returns the process ID, which is unique in the World.
func (p *Process) PID() int { return p.id }

// Addr returns the listen address.
func (p *Process) Addr() fleet.Addr { return p.addr }

// Done returns a channel that is closed when the process exits.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exit returns the exit status. It is valid once Done is closed.
func (p *Process) Exit() Exit {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.exit
}

// Signal delivers SIGKILL, SIGTERM, SIGSTOP or SIGCONT. Other signals, and signals to an exited
// process, are ignored.
func (p *Process) Signal(sig syscall.Signal) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if !p.running {
		return
	}
	switch sig {
	case syscall.SIGKILL:
		p.end(Exit{Signal: sig, Reason: "killed"})
	case syscall.SIGTERM:
		p.do(p.body.terminate)
	case syscall.SIGSTOP:
		p.stopped = true
	case syscall.SIGCONT:
		p.stopped = false
		p.resume()
	}
}

// do runs f now, or when the process is no longer frozen.
func (p *Process) do(f func()) {
	switch {
	case !p.running:
	case p.frozen() || len(p.waiting) > 0 || p.awaits != nil:
		p.waiting = append(p.waiting, f)
	default:
		f()
	}
}

// do is Process.do for connection events.
func (c *conn) do(f func()) {
	switch p := c.owner; {
	case p.awaits != c || !p.running:
		p.do(f)
	case p.frozen():
		p.awaited = append(p.awaited, f)
	default:
		f()
	}
}

func (p *Process) frozen() bool { return p.stopped || p.blocked > 0 || p.w.host(p.host).frozen }

// block keeps the process from handling events for d.
func (p *Process) block(d time.Duration) {
	if d > 0 {
		p.blocked++
		p.w.after(d, func() {
			p.blocked--
			p.resume()
		})
	}
}

// whenUnblocked runs f once the process is not blocked, before the events that have been queued.
func (p *Process) whenUnblocked(f func()) {
	if p.blocked == 0 {
		f()
		return
	}
	p.waiting = slices.Insert(p.waiting, 0, f)
}

func (p *Process) resume() {
	if !p.frozen() {
		p.wakeUps++
	}
	for len(p.awaited) > 0 && p.running && !p.frozen() {
		f := p.awaited[0]
		p.awaited = p.awaited[1:]
		f()
	}
	for len(p.waiting) > 0 && p.running && !p.frozen() && p.awaits == nil {
		f := p.waiting[0]
		p.waiting = p.waiting[1:]
		f()
	}
}

// after runs f after d, unless the process has exited.
func (p *Process) after(d time.Duration, f func()) {
	p.w.after(d, func() { p.do(f) })
}

// end terminates the process and closes its connections.
func (p *Process) end(e Exit) {
	if !p.running {
		return
	}
	p.w.trace(p.name, "ends: %s", e.Reason)
	for _, c := range p.conns {
		c.shut()
	}
	p.gone(e)
}

// lose simulates a power loss. Peers are not notified, and unsynced data is lost.
func (p *Process) lose() {
	p.w.trace(p.name, "loses power")
	for _, c := range p.conns {
		c.vanish()
	}
	p.w.disk.lose(p)
	p.gone(Exit{Signal: syscall.SIGKILL, Reason: "power lost"})
}

func (p *Process) gone(e Exit) {
	p.running, p.exit, p.conns, p.waiting = false, e, nil, nil
	p.listen(listeners{})
	p.w.forget(p)
	close(p.done)
	if p.prog.Exited != nil {
		go p.prog.Exited(e)
	}
}

func (w *World) forget(p *Process) {
	for i, other := range w.procs {
		if other == p {
			w.procs = append(w.procs[:i:i], w.procs[i+1:]...)
			return
		}
	}
}
