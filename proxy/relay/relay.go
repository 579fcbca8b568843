// Package relay forwards commands and replies between one group's clients and servers. It follows
// the Route it is given and does no discovery.
//
// One goroutine owns all state, so it needs no locks. A client connection is a session, a server
// connection is a link, and a command in flight is a request. A request is kept until it is
// answered, and is resent only if it is known not to have run or is safe to repeat.
//
// Each round of the event loop (loop.go) reads from the ready sockets, turns commands into requests (command.go),
// dispatches them to links (send.go), matches the replies (reply.go), and delivers them in order (request.go). In a
// synchronous group, replies are first held (held.go) until the replicas have the data (barrier.go).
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
	"github.com/redfleet/redfleet/internal/ha/traffic"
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
	// Timeout, if set, replaces connectTimeout and resubscribeTimeout. Tests use it to outlast a stall of the host.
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
	// Refresh requests a new route because commands are waiting or the current one is wrong.
	Refresh()
	// AddPassword reports a valid password of the default user.
	AddPassword(password string)
	// PasswordRejected reports that a server rejected the route's password.
	PasswordRejected()
}

// Relay serves one group. Its exported methods are safe for concurrent use.
type Relay struct {
	Options
	// Other goroutines use only these three fields. dials tracks the goroutines that dial.
	inbox       inbox
	clientCount atomic.Int64
	dials       sync.WaitGroup

	ctx context.Context
	// now is the time of the current round, and done ends Run after it.
	now  time.Time
	done bool

	sessions   list.List
	handshakes Handshakes
	links      linkSet
	work       workQueue
	waiters    []waiter

	routeState
	notices
	confirmations
	auth     authState
	tls      tlsState
	handover handoverProgress
	// scripts is keyed by user.
	scripts map[string]*scriptCache
	checked checkedScripts

	stats             Stats
	impact            ClientImpact
	samples           []*sample
	flushes           []traffic.Flush
	closedLog, tlsLog logThrottle
	askingLog         logThrottle
	scratch           scratch
	pool              pool
	lastCleanup       cleanupMark
}

// Stats holds a relay's gauges and counters.
type Stats struct {
	Clients, Links, Waiting, Buffered int
	// Connections: Rejected exceeded the client limit, Evicted exceeded a memory limit, Encrypted
	// started TLS, and TLSRejected had no valid certificate or used plaintext on a TLS-only port.
	Accepted, Rejected, Evicted, Encrypted, TLSRejected int
	// Resent, Unsent and InDoubt count commands that were resent, never sent, or lost their reply.
	Commands, Resent, Unsent, InDoubt int
	Latency                           Latency
	// Reads counts the commands of the read port by the Locality of the server to which they were sent.
	Reads [localities]int
	// HeldReplies counts the replies that wait for the in-sync set of a synchronous group, and Confirmation how long they waited.
	HeldReplies  int
	Confirmation Latency
}

const (
	// retryInterval is how often waiting sessions are retried, and cleanupInterval how often cleanUp runs.
	retryInterval, cleanupInterval = 20 * time.Millisecond, 100 * time.Millisecond
	// clientReadSize and linkReadSize are the read sizes in bytes.
	clientReadSize, linkReadSize = 64 << 10, 256 << 10
	// maxClientReads limits a client's reads in one round, so that it cannot delay the others for long.
	maxClientReads = 5
)

// New returns a relay with no route. The relay owns o.Poller.
func New(o Options) *Relay {
	return &Relay{Options: o, links: linkSet{shared: map[linkKey]*link{}}, scripts: map[string]*scriptCache{},
		handshakes: Handshakes{}, routeState: routeState{servers: map[fleet.Addr]*server{}}}
}

// Run serves until ctx is done or Freeze returns, then closes the remaining connections.
func (r *Relay) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	r.ctx = ctx
	context.AfterFunc(ctx, func() { r.post(func() {}) })
	for ctx.Err() == nil && !r.done {
		events := r.Poller.Wait(r.pollTimeout())
		r.updateClock()
		for _, e := range events {
			e.Handler.Ready(e)
		}
		r.inbox.run(false)
		r.runRound()
	}
	cancel()
	r.releaseHandshakes().Close()
	r.dials.Wait()
	r.inbox.run(true)
	for _, s := range r.allSessions() {
		s.close()
	}
	for _, l := range r.links.all() {
		l.close()
	}
	r.notifyWaiters(true)
	r.Poller.Close()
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
		r.addSession(conn, clientState{Reads: reads, Socket: conn.LocalAddr().Network() == "unix", Balanced: r.isBalanced(conn.LocalAddr()),
			Login: login{Protocol: resp.V2}, Outside: isPublic(conn.RemoteAddr()), Home: r.hostHash(conn.RemoteAddr())})
	})
	if !taken {
		_ = conn.Close()
	}
}

// HasClients reports whether any client is connected.
func (r *Relay) HasClients() bool { return r.clientCount.Load() > 0 }

// Stats returns the current statistics.
func (r *Relay) Stats() (s Stats) {
	r.call(func() {
		s = r.stats
		s.Clients, s.Links, s.Waiting = r.sessions.Len(), r.links.list.Len(), len(r.work.waiting)
	})
	return s
}

// logThrottle limits a log message to once a minute.
type logThrottle struct{ last time.Time }

func (t *logThrottle) allow(now time.Time) bool {
	if now.Sub(t.last) < time.Minute {
		return false
	}
	t.last = now
	return true
}

// valuesOf copies a list's values, so the list can change during iteration.
func valuesOf[T any](l *list.List) []T {
	values := make([]T, 0, l.Len())
	for e := l.Front(); e != nil; e = e.Next() {
		values = append(values, e.Value.(T))
	}
	return values
}
