// Package relay forwards commands and replies between one group's clients and servers. It follows
// the Route it is given and does no discovery.
//
// One goroutine owns all state, so it needs no locks. A client connection is a session, a server
// connection is a link, and a command in flight is a request. A request is kept until it is
// answered, and is resent only if it is known not to have run or is safe to repeat.
//
// It is not a supported Go API.
package relay

import (
	"container/list"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

// Options configures a Relay.
type Options struct {
	// Name is the proxy's name.
	Name    string
	Cluster bool
	Limits  Limits
	// Clients counts the sessions of all relays of a proxy.
	Clients *atomic.Int64
	Poller  poll.Poller
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Watcher Watcher
	Log     logrus.FieldLogger
	// CloseInDoubt closes a client's connection instead of replying INDOUBT.
	CloseInDoubt bool
	// Timeout, if set, replaces greetIn and resubscribeIn. Tests use it to outlast a stall of the host.
	Timeout time.Duration
}

// Limits bounds the resources that clients can use.
type Limits struct {
	Clients int
	// ClientBuffer and GroupBuffer limit the bytes buffered per client and in total.
	ClientBuffer, GroupBuffer int
	// Wait is how long a command waits for a server.
	Wait time.Duration
}

// Watcher supplies a relay's routes. Its methods must not block.
type Watcher interface {
	// Look requests a refresh because commands are waiting or the route is wrong.
	Look()
	// Learn reports a valid password of the default user. Refused reports that the route's password
	// was rejected.
	Learn(password string)
	Refused()
}

// Relay serves one group. Its exported methods are safe for concurrent use.
type Relay struct {
	Options
	mu    sync.Mutex
	inbox []func()
	over  bool
	// served counts its sessions.
	served atomic.Int64
	dials  sync.WaitGroup

	ctx  context.Context
	now  time.Time
	done bool
	routing
	lockout         Lockout
	sessions, links list.List
	shared          map[linkKey]*link
	// greeting counts the links that are not ready yet.
	greeting int
	// stirred and stirredLinks have work in this round. waiting holds stalled sessions, and changed
	// means they may be able to continue.
	stirred, waiting []*session
	stirredLinks     []*link
	changed, look    bool
	retried, tidied  time.Time
	loggedClosed     time.Time
	awaited          []awaited
	frozen           bool
	keepsTLS         bool
	// interrupted is the previous process's Frozen.Interrupted, minus the restored subscriptions.
	interrupted   map[subscription]int
	resubscribeBy time.Time
	// unshared is fleet.Route.LimitsClients.
	unshared bool
	// secure caches tls.Way.Secure.
	tls           TLS
	secure        bool
	toldOfShutOut time.Time
	// shown is the default user's last accepted password, used until the route has it.
	shown string
	notices
	// scripts is keyed by user. successors is fleet.Route.Successors.
	scripts    map[string]*scriptCache
	successors map[string][]string
	stats      Stats
	felt       Felt

	input, name []byte
	args        [][]byte
	spare       spare
	// counted is stats.Commands at the last tidy.
	counted int
}

// Stats holds a relay's gauges and counters.
type Stats struct {
	Clients, Links, Waiting, Buffered int
	// Connections: Rejected exceeded the client limit, Evicted exceeded a memory limit, Encrypted
	// started TLS, and Uncertified had a missing or invalid certificate.
	Accepted, Rejected, Evicted, Encrypted, Uncertified int
	// Again, Unsent and InDoubt count commands that were resent, never sent, or lost their reply.
	Commands, Again, Unsent, InDoubt int
}

const (
	// retryEvery is the retry interval of waiting sessions, and tidyEvery the interval of tidy.
	retryEvery, tidyEvery = 20 * time.Millisecond, 100 * time.Millisecond
	// clientRead and linkRead are the read sizes in bytes.
	clientRead, linkRead = 64 << 10, 256 << 10
)

// New returns a relay with no route. The relay owns o.Poller.
func New(o Options) *Relay {
	return &Relay{Options: o, shared: map[linkKey]*link{}, scripts: map[string]*scriptCache{},
		routing: routing{servers: map[fleet.Addr]*server{}}}
}

// Run serves until ctx is done or Freeze returns, then closes the remaining connections.
func (r *Relay) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	r.ctx = ctx
	context.AfterFunc(ctx, func() { r.post(func() {}) })
	for ctx.Err() == nil && !r.done {
		events := r.Poller.Wait(r.rest())
		r.setTime()
		for _, e := range events {
			e.Handler.Ready(e)
		}
		r.takeInbox(false)
		r.round()
	}
	cancel()
	r.dials.Wait()
	r.takeInbox(true)
	for _, s := range all[*session](&r.sessions) {
		s.close()
	}
	for _, l := range all[*link](&r.links) {
		l.close()
	}
	r.settleAwaited(true)
	r.Poller.Close()
}

// rest returns the poll timeout.
func (r *Relay) rest() time.Duration {
	switch {
	case len(r.stirred) > 0, len(r.stirredLinks) > 0, r.changed && len(r.waiting) > 0:
		return 0
	case len(r.waiting) > 0, len(r.awaited) > 0:
		return retryEvery
	case r.links.Len() > 0:
		return tidyEvery
	}
	return time.Hour
}

// round processes pending work. It writes to servers first, so they work while it writes to
// clients.
func (r *Relay) round() {
	if r.now.Sub(r.tidied) >= tidyEvery {
		r.tidy()
	}
	if len(r.waiting) > 0 && (r.changed || r.now.Sub(r.retried) >= retryEvery) {
		r.resume()
	}
	r.changed = false
	for i := 0; i < len(r.stirred); i++ {
		r.stirred[i].advance()
	}
	advanced := len(r.stirred)
	for i := 0; i < len(r.stirredLinks); i++ {
		r.stirredLinks[i].flush()
	}
	r.stirredLinks = emptied(r.stirredLinks)
	for i := range advanced {
		r.stirred[i].flush()
	}
	n := copy(r.stirred, r.stirred[advanced:])
	clear(r.stirred[n:])
	r.stirred = r.stirred[:n]
	r.keepBudget()
	r.settleAwaited(false)
	if r.look {
		r.look = false
		r.Watcher.Look()
	}
}

// resume schedules waiting sessions first, in order, so that busy sessions cannot starve them on a
// full link.
func (r *Relay) resume() {
	for _, s := range r.stirred {
		if !s.waits {
			r.waiting = append(r.waiting, s)
		}
	}
	r.stirred, r.waiting, r.retried = r.waiting, emptied(r.stirred), r.now
	for _, s := range r.stirred {
		s.waits, s.stirred = false, true
	}
}

func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// post queues do for the relay's goroutine. It returns false if the relay has stopped.
func (r *Relay) post(do func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over {
		return false
	}
	if r.inbox = append(r.inbox, do); len(r.inbox) == 1 {
		r.Poller.Wake()
	}
	return true
}

// call is like post but waits for do to finish.
func (r *Relay) call(do func()) {
	done := make(chan struct{})
	if r.post(func() { do(); close(done) }) {
		<-done
	}
}

func (r *Relay) takeInbox(last bool) {
	r.mu.Lock()
	inbox := r.inbox
	r.inbox, r.over = nil, last
	r.mu.Unlock()
	for _, do := range inbox {
		do()
	}
}

// Accept takes ownership of a client connection. reads is true for the read port.
func (r *Relay) Accept(conn net.Conn, reads bool) {
	taken := r.post(func() {
		if r.Clients.Load() >= int64(r.Limits.Clients) {
			r.stats.Rejected++
			_, _ = conn.Write(resp.Error("ERR max number of clients reached")) // cannot block on a new connection
			_ = conn.Close()
			return
		}
		r.stats.Accepted++
		r.admit(conn, state{Reads: reads, Socket: conn.LocalAddr().Network() == "unix", Login: login{Protocol: resp.V2}, Outside: outside(conn.RemoteAddr()), Home: r.home(conn.RemoteAddr())})
	})
	if !taken {
		_ = conn.Close()
	}
}

// Used reports whether any client is connected.
func (r *Relay) Used() bool { return r.served.Load() > 0 }

// Stats returns the current statistics.
func (r *Relay) Stats() (s Stats) {
	r.call(func() {
		s = r.stats
		s.Clients, s.Links, s.Waiting = r.sessions.Len(), r.links.Len(), len(r.waiting)
	})
	return s
}

// all copies a list's values, so the list can change during iteration.
func all[T any](l *list.List) []T {
	values := make([]T, 0, l.Len())
	for e := l.Front(); e != nil; e = e.Next() {
		values = append(values, e.Value.(T))
	}
	return values
}
