package relay

import "time"

// NotConfirmed explains why writes to a cluster master wait.
const NotConfirmed = "the master is confirmed neither by most masters nor by all of its replicas; " +
	"check the network between the proxy and the cluster"

// mayWriteUndeclared reports whether a command that is flagged neither "write" nor "readonly" may change data or
// publish.
func mayWriteUndeclared(name string) bool {
	switch name {
	case "eval", "evalsha", "fcall", "publish", "spublish":
		return true
	}
	return !isKnown(name) // a module may declare no flags
}

// awaitsLease reports whether a request has to wait until a cluster master is confirmed.
func (s *session) awaitsLease(r *request, to *server) bool {
	return r.is(writes|publishes) && !r.is(repeatable) && !s.Reads && !s.relay.before(to.leasedUntil)
}

// applyLeases copies the route's leases to the servers, where each write checks them.
func (r *Relay) applyLeases() {
	for addr, s := range r.servers {
		s.leasedUntil = r.route.Leases[addr]
	}
}

// blockedWithoutLease reports whether the link's blocked command could consume data on a master that is not confirmed.
// It waits for drainTimeout after noticing that, because a proxy that was stalled renews its leases immediately.
func (l *link) blockedWithoutLease() bool {
	if r := l.head; r == nil || !r.is(blocks) || r.session == nil || !r.session.awaitsLease(r, l.server) {
		l.unleasedAt = time.Time{}
		return false
	}
	if l.unleasedAt.IsZero() {
		l.unleasedAt = l.relay.now
	}
	return l.relay.now.Sub(l.unleasedAt) >= drainTimeout
}
