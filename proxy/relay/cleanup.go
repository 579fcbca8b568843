package relay

import (
	"cmp"
	"errors"
	"time"
)

const (
	// idleTimeout is how long an unused link stays open.
	idleTimeout = 10 * time.Second
	// manyLinks is the number of links to a server above which an idle one is not kept merely because it ran an unknown
	// command. The clients of a module would otherwise use up maxclients.
	manyLinks = 256
	// drainTimeout is how long a server that lost its role has to answer outstanding requests. It also bounds
	// how long undelivered writes are kept after the lease has expired, which routing.Fence must cover.
	drainTimeout = 200 * time.Millisecond
)

// cleanupMark records when cleanUp last ran, and Stats.Commands at that time.
type cleanupMark struct {
	at       time.Time
	commands int
}

// cleanUp closes unneeded links, and links that could deliver a late write.
func (r *Relay) cleanUp() {
	if r.stats.Commands == r.lastCleanup.commands { // the relay is idle
		r.pool = pool{}
	}
	r.lastCleanup = cleanupMark{r.now, r.stats.Commands}
	lapsed := !r.leased && r.now.Sub(r.route.Until) >= drainTimeout
	for _, l := range r.links.all() {
		l.progress.observe(l.head, r.now)
		switch idle := r.now.Sub(l.usedAt); {
		case l.closed:
		case l.tlsOutdated():
			l.close()
		case !l.ready && idle >= cmp.Or(r.Timeout, connectTimeout):
			l.fail(errors.New("the server is not responding"))
		case l.ready && l.connectedAt.Before(r.route.Replaced[l.server.addr]):
			l.fail(errors.New("the server has restarted"))
		case !l.retiredAt.IsZero() && r.now.Sub(l.retiredAt) >= drainTimeout:
			l.close()
		case l.ready && l.head != nil && lapsed && idle >= drainTimeout && !l.key.reads && l.key.login.In &&
			l.socket.Undelivered():
			l.close()
		case len(l.held.replies) > 0 && r.now.Sub(l.held.replies[0].arrivedAt) >= max(r.Limits.Wait, stalledAfter):
			l.close()
		case l.out.needsLease:
			l.retryStalledWrites()
		case l.head != nil && !l.key.login.In && l.server.addr != r.route.AuthServer && r.route.AuthServer.Port != 0:
			l.close() // another server now checks passwords
		case l.separator.overdue(r.now):
			l.probeSeparator()
		case l.pending > 1 && l.ready && r.leased && l.out.size == 0 && idle >= cleanupInterval:
			l.nudge()
		case l.head == nil && idle >= idleTimeout && !l.holdsClientState() && !l.carriesBarrier():
			l.close()
		case l.key.secure != r.tls.secure, l.blockedWithoutLease():
			l.cancelBlocked()
		}
	}
}

// nudge sends an empty line, which has no reply. After a pause, Valkey 9.1 resumes a long pipeline
// only when more input arrives (hazard E5).
func (l *link) nudge() {
	l.out.enqueue([]byte("\r\n"))
	l.markDirty()
}

// retryStalledWrites resumes writes held up by an expired lease, or withdraws them if it is still expired.
func (l *link) retryStalledWrites() {
	if l.relay.leased {
		l.markDirty()
	} else if l.head.end > l.out.written {
		l.close()
	}
}

// holdsClientState reports whether closing the link would lose client state.
func (l *link) holdsClientState() bool {
	s, unknownState := l.owner, l.HasState || l.RanUnknown && l.server.links <= manyLinks
	return s != nil &&
		(l.Subscriptions > 0 || l.Monitors || l.Named || unknownState || s.watch == l || s.Tracks != untracked)
}
