package redismodel

import (
	"container/heap"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Options configures a World.
type Options struct {
	// Seed determines all randomness.
	Seed uint64
	// Delay returns a message's latency for a random number in [0,1). The default is 0.1 to 0.3 ms.
	Delay func(from, to string, chance float64) time.Duration
	// Coalesce makes the messages that a connection sends in one instant arrive together, which saves wake-ups.
	Coalesce bool
	// LoadTime, if set, returns how long a server replies LOADING for that many keys.
	LoadTime func(addr fleet.Addr, keys int) time.Duration
	// SaveTime, if set, returns the extra time that a save, AOF rewrite or full sync takes for that
	// many keys.
	SaveTime func(addr fleet.Addr, keys int) time.Duration
	// ForkTime and FinalSaveTime, if set, return how long a fork and the save at shutdown block a server.
	ForkTime, FinalSaveTime func(addr fleet.Addr, keys int) time.Duration
	// SocketBuffer, if set, is how many bytes of the replication stream the sockets hold for a frozen replica. The rest
	// waits in the master's memory, and is lost with the master or the connection.
	SocketBuffer int
	// NoTilt disables TILT (hazard S16). When many models share a host in real time, a late timer
	// does not indicate a stall of the modelled host.
	NoTilt bool
	// Trace, if set, receives one line per instance event.
	Trace func(at time.Time, who, what string)
	// Witness is optional.
	Witness Witness
	// Denied, if set, is called for each NOPERM error. It must not call the World.
	Denied func(instance fleet.Addr, user, refusal string)
}

// World is a simulated network of hosts, processes and connections. It is safe for concurrent use.
type World struct {
	mu    sync.Mutex
	opt   Options
	queue queue
	seq   int64
	wake  chan struct{}

	hosts map[string]*host
	procs []*Process
	bound map[fleet.Addr]*Process
	paths map[direction]*pathState
	disk  disk
	ids   int64
	pids  int
	chaos map[string]*rand.Rand
}

// host is a simulated host. The zero value is running.
type host struct {
	off, frozen bool
	// boots identifies connections that predate a power loss.
	boots int
}

type direction struct{ from, to string }

// pathState is one direction between two hosts.
type pathState struct{ cut bool }

// New returns an empty World. Call Run to start it.
func New(opt Options) *World {
	if opt.Delay == nil {
		opt.Delay = func(_, _ string, chance float64) time.Duration {
			return 100*time.Microsecond + time.Duration(chance*float64(200*time.Microsecond))
		}
	}
	return &World{
		opt: opt, wake: make(chan struct{}, 1),
		hosts: map[string]*host{}, bound: map[fleet.Addr]*Process{}, paths: map[direction]*pathState{},
		disk: newDisk(), chaos: map[string]*rand.Rand{},
	}
}

// Run processes events until ctx is done. It must run in the same synctest bubble as all other
// users of the World.
func (w *World) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		if wait := w.step(); wait >= 0 {
			timer.Reset(wait)
		} else {
			timer.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-w.wake:
		}
	}
}

// step runs the due events and returns the time until the next, or -1 if there is none.
func (w *World) step() time.Duration {
	for {
		w.mu.Lock()
		if len(w.queue) == 0 {
			w.mu.Unlock()
			return -1
		}
		if wait := time.Until(w.queue[0].at); wait > 0 {
			w.mu.Unlock()
			return wait
		}
		e := heap.Pop(&w.queue).(*event)
		e.run()
		w.mu.Unlock()
	}
}

// at schedules f. The caller must hold the lock, and f runs with it held.
func (w *World) at(when time.Time, f func()) {
	w.seq++
	heap.Push(&w.queue, &event{at: when, seq: w.seq, run: f})
	if w.queue[0].seq == w.seq {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

func (w *World) after(d time.Duration, f func()) { w.at(time.Now().Add(d), f) }

// source returns a separate random stream per name, so that instances do not affect each other's
// draws.
func (w *World) source(name string) *rand.Rand {
	if r, ok := w.chaos[name]; ok {
		return r
	}
	r := rand.New(rand.NewPCG(w.opt.Seed, hashOfName([]byte(name))))
	w.chaos[name] = r
	return r
}

func (w *World) host(name string) *host {
	h, ok := w.hosts[name]
	if !ok {
		h = &host{}
		w.hosts[name] = h
	}
	return h
}

func (w *World) path(from, to string) *pathState {
	k := direction{from, to}
	p, ok := w.paths[k]
	if !ok {
		p = &pathState{}
		w.paths[k] = p
	}
	return p
}

// passes returns the latency of a connection's nth message and whether it would arrive if sent now.
// The latency depends only on the message and the time, not on the order of concurrent senders.
func (w *World) passes(from, to string, port, n int) (time.Duration, bool) {
	p := w.path(from, to)
	delay := w.opt.Delay(from, to, w.draw(from, to, port, n))
	a, b := w.host(from), w.host(to)
	return delay, !p.cut && !a.off && !a.frozen && !b.off && !b.frozen
}

// draw derives a number in [0,1) from a message and the time.
func (w *World) draw(from, to string, port, n int) float64 {
	var space [96]byte
	what := append(append(append(space[:0], from...), ' '), to...)
	for _, k := range [...]int64{int64(port), int64(n), time.Now().UnixNano()} {
		what = strconv.AppendInt(append(what, ' '), k, 10)
	}
	var source rand.PCG
	source.Seed(w.opt.Seed, hashOfName(what))
	return float64(source.Uint64()<<11>>11) / (1 << 53) // as rand.Float64 does
}

// hashOfName is FNV-1a.
func hashOfName(name []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range name {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return h
}

func (w *World) trace(who, format string, args ...any) {
	if w.opt.Trace != nil {
		w.opt.Trace(time.Now(), who, fmt.Sprintf(format, args...))
	}
}

// event is a scheduled action. Simultaneous events run in scheduling order.
type event struct {
	at  time.Time
	seq int64
	run func()
}

type queue []*event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	if q[i].at.Equal(q[j].at) {
		return q[i].seq < q[j].seq
	}
	return q[i].at.Before(q[j].at)
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(*event)) }
func (q *queue) Pop() any {
	old := *q
	e := old[len(old)-1]
	*q = old[:len(old)-1]
	return e
}
