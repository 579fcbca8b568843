package sim

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

const fleetName = "sim"

// World is the state of one simulation run.
type World struct {
	random   seededRand
	schedule Schedule
	dir      string
	keyFile  string
	key      secret.Key
	began    time.Time

	redis      *redismodel.World
	consul     *consulModel
	checker    *checker
	cover      *Coverage
	systemd    map[string]*systemd // by host
	nodes      []*node
	proxies    []*proxy
	clients    *clients
	membership *membership
	ledger     *ledger
	// cluster is nil unless the group is a cluster.
	cluster *clusterChecker
	// synchronous is nil unless the group is synchronous.
	synchronous *synchronousChecker
	// proxyChecker is nil if there are no proxies, or the group is synchronous.
	proxyChecker *proxyChecker
	// waiting admits one goroutine to synctest.Wait, which allows no more.
	waiting chan struct{}

	mu        sync.Mutex
	lives     map[string]int
	processes map[string]*process
	hosts     map[string]*host
	bound     map[string]*process
	hash      uint64
	lines     []string
	keepTrace bool
	steps     int
	labels    map[labelAt]int
	armed     []*armed
	cuts      map[string]int
	slow      atomic.Int32
	failures  []string
	// unannounced are the servers that were promoted without the others' knowledge.
	unannounced unannounced
	promotions  promotions
	successors  successors
	// unconfirmable has, by host, when a master there last lacked a replica or a responsive agent.
	unconfirmable sync.Map
	roles         firstRoles
	// recoveredAsAdvised is set once the operator has rebuilt the records, as status advised.
	recoveredAsAdvised bool
	// restarted is set once the operator has restarted a sentinel stuck awaiting a promotion.
	restarted bool
	// handledRestoredFile is set once the operator has handled a copied snapshot.
	handledRestoredFile bool
	// late is the node that received a snapshot after the election.
	late atomic.Pointer[node]
	// resetAt is when the operator reset a sentinel.
	resetAt time.Duration
	// flushed lists the nodes where the operator deleted the probe key.
	flushed []string
	// sparesUsed counts the nodes that a cell of the overlap table has added.
	sparesUsed int
	// killedCopy is the id of the restore or import whose command was killed.
	killedCopy atomic.Value
	waits      sync.WaitGroup
}

// labelAt identifies the point before or after an effect.
type labelAt struct {
	label effect.Label
	at    effect.Point
}

// host is the fault state of one host.
type host struct {
	off bool
	// daemonsStopped is set once a shutdown has stopped the agent.
	daemonsStopped bool
	thaw           chan struct{}
	boot           int
	// booted is the time of the last power-on.
	booted  time.Time
	consul  consulMode
	changed chan struct{}
}

// node is a simulated node and its agent.
type node struct {
	name, host string
	dir        string
	process    bool // uses plain processes, not systemd units
	twin       bool // a second host with the same name
}

func (w *World) now() time.Duration { return time.Since(w.began) }

// trace adds an event to the run's hash, which ignores the order of simultaneous events, and to the
// text trace if one is kept.
func (w *World) trace(who, format string, args ...any) {
	line := fmt.Sprintf("%12.6f %-14s %s", w.now().Seconds(), who, strings.ReplaceAll(fmt.Sprintf(format, args...), w.dir, ""))
	h := fnv.New64a()
	_, _ = h.Write([]byte(line))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hash += h.Sum64()
	w.steps++
	if w.keepTrace {
		w.lines = append(w.lines, line)
	}
}

// note adds a line to the text trace but not to the hash.
func (w *World) note(who, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.keepTrace {
		w.lines = append(w.lines, fmt.Sprintf("%12.6f %-14s   %s", w.now().Seconds(), who, strings.ReplaceAll(text, w.dir, "")))
	}
}

// fail records a violation of promise.
func (w *World) fail(promise, format string, args ...any) {
	text := promise + ": " + fmt.Sprintf(format, args...)
	w.trace("judge", "VIOLATION %s", text)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.failures, text) && len(w.failures) < 10 {
		w.failures = append(w.failures, text)
	}
}

func (w *World) hostOf(name string) *host {
	h := w.hosts[name]
	if h == nil {
		h = &host{changed: make(chan struct{})}
		w.hosts[name] = h
	}
	return h
}

// frozen returns a channel that is closed when the host resumes, or nil if it is running.
func (w *World) frozen(name string) chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hostOf(name).thaw
}

func (w *World) consulPath(name string) (consulMode, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hostOf(name)
	return h.consul, h.changed
}

func (w *World) setConsul(name string, m consulMode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hostOf(name)
	h.consul = m
	close(h.changed)
	h.changed = make(chan struct{})
}

func (w *World) isOff(name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hostOf(name).off
}

func (w *World) runsDaemons(name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.hostOf(name).off && !w.hostOf(name).daemonsStopped
}

func (w *World) bind(addr string, p *process) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if other := w.bound[addr]; other != nil && other != p && !other.dead() {
		return false
	}
	w.bound[addr] = p
	return true
}

func (w *World) unbind(addr string, p *process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bound[addr] == p {
		delete(w.bound, addr)
	}
}

// owner finds the instance that systemd runs at an address.
func (w *World) owner(at netip.AddrPort) (netport.Process, bool) {
	s := w.systemd[at.Addr().Unmap().String()]
	if s == nil {
		return netport.Process{}, false
	}
	return s.owner(int(at.Port()))
}

// running returns the live processes whose names end in suffix.
func (w *World) running(suffix string) []*process {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []*process
	for _, p := range w.processes {
		if strings.HasSuffix(p.name, suffix) && !p.dead() {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b *process) int { return strings.Compare(a.name, b.name) })
	return out
}

// reached is called before and after each effect and injects the faults scheduled there.
func (w *World) reached(p *process, l effect.Label, at effect.Point) {
	counts := w.synchronous == nil || w.synchronous.formed.Load()
	w.mu.Lock()
	w.labels[labelAt{l, at}]++
	var hit []*armed
	for _, a := range w.armed {
		if counts && a.event.Label == l && a.event.Point == at && !a.done {
			if a.seen++; a.seen >= a.event.Nth {
				a.done = true
				hit = append(hit, a)
			}
		}
	}
	w.mu.Unlock()
	w.trace(p.name, "label %s %s", at, l)
	w.checker.checkFilesAtLabel(p, l, at)
	if l == apply.LabelRestart && at == effect.Before { // the server may have become a replica since the last poll
		w.pollCopies()
	}
	if l == agent.LabelAsk {
		w.successors.asked.Store(p.host, w.now())
	}
	for _, a := range hit {
		w.execute(a.event, p)
	}
}

// armed is an event that waits for a label.
type armed struct {
	event Event
	seen  int
	done  bool
}

// restartDelay is the longest time between two runs of a daemon.
const restartDelay = 1100 * time.Millisecond

// keepRunning restarts a daemon whenever it exits, like systemd's Restart=always.
func (w *World) keepRunning(ctx context.Context, name, at string, run func(ctx context.Context, p *process) error) {
	for life := 1; ctx.Err() == nil; life++ {
		for !w.runsDaemons(at) && ctx.Err() == nil {
			pause(ctx, w.random.between(50*time.Millisecond, 150*time.Millisecond, "off", name, fmt.Sprint(life)))
		}
		p := w.process(ctx, name, at)
		w.trace(name, "starts (life %d)", p.life)
		err := run(p.ctx, p)
		killed := p.dead()
		p.kill()
		if err != nil && !killed {
			w.trace(name, "ends: %v", err)
			w.checker.checkDaemonExit(p, err)
		}
		pause(ctx, w.random.between(time.Second, restartDelay, "again", name, fmt.Sprint(life)))
	}
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// wipe empties dir to simulate a replaced disk.
func wipe(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

func (n *node) dataDir() string  { return filepath.Join(n.dir, "data") }
func (n *node) stateDir() string { return filepath.Join(n.dir, "state") }

func (n *node) instanceDir(id fleet.InstanceID) string { return filepath.Join(n.dataDir(), string(id)) }
