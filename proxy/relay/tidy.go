package relay

import (
	"cmp"
	"errors"
	"time"
)

const (
	// idleFor is how long an unused link stays open.
	idleFor = 10 * time.Second
	// answerIn is how long a server that lost its role has to answer outstanding requests.
	answerIn = 200 * time.Millisecond
	// Late is how long after lease expiry a write can still reach a master. Data that its host has
	// not acknowledged within answerIn is dropped.
	Late = answerIn + 2*tidyEvery
)

// tidy closes unneeded links, and links that could deliver a late write.
func (r *Relay) tidy() {
	if r.tidied = r.now; r.stats.Commands == r.counted {
		r.spare = spare{}
	}
	r.counted = r.stats.Commands
	lapsed := !r.leased && r.now.Sub(r.route.Until) >= answerIn
	for _, l := range all[*link](&r.links) {
		switch idle := r.now.Sub(l.used); {
		case l.closed:
		case l.outdated():
			l.close()
		case !l.ready && idle >= cmp.Or(r.Timeout, greetIn):
			l.breaks(errors.New("the server is not responding"))
		case l.ready && l.connected.Before(r.route.Replaced[l.server.addr]):
			l.breaks(errors.New("the server has restarted"))
		case !l.retired.IsZero() && r.now.Sub(l.retired) >= answerIn:
			l.close()
		case l.ready && l.head != nil && lapsed && idle >= answerIn && !l.key.reads && l.key.login.In && l.socket.Undelivered():
			l.close()
		case l.writes:
			l.unclog()
		case l.head != nil && !l.key.login.In && l.server.addr != r.route.Login && r.route.Login.Port != 0:
			l.close() // another server now checks passwords
		case l.pending > 1 && l.ready && r.leased && l.out.size == 0 && idle >= tidyEvery:
			l.nudge()
		case l.head == nil && idle >= idleFor && !l.needed():
			l.close()
		case l.key.secure != r.secure:
			l.cancelBlocked()
		}
	}
}

// nudge sends an empty line, which has no reply. After a pause, Valkey 9.1 resumes a long pipeline
// only when more input arrives (hazard E5).
func (l *link) nudge() {
	l.out.add(&l.relay.spare, []byte("\r\n"))
	l.given += 2
	l.stir()
}

// unclog resumes writes held up by an expired lease, or withdraws them if it is still expired.
func (l *link) unclog() {
	if l.relay.leased {
		l.stir()
	} else if l.head.end > l.written {
		l.close()
	}
}

// needed reports whether closing the link would lose client state.
func (l *link) needed() bool {
	s := l.owner
	return s != nil && (l.Subscriptions > 0 || l.Monitors || l.Named || s.watch == l || s.Tracks != untracked)
}
