package relay

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// send dispatches waiting requests in order and reports whether none is left.
func (s *session) send() bool {
	if s.refused > 0 {
		if s.open > 0 {
			return false
		}
		s.reconsider()
	}
	for ; s.unsent != nil && !s.closed; s.unsent = s.unsent.next {
		if r := s.unsent; r.state == waiting && !s.dispatch(r) {
			s.deliver()
			return false
		}
	}
	s.deliver()
	if s.head == nil && len(s.in) == 0 && s.backlog.size == 0 {
		s.since = time.Time{}
	}
	return !s.closed
}

// dispatch sends or answers a request. It returns false if the request must wait.
func (s *session) dispatch(r *request) bool {
	if r.is(abandoned) {
		r.state = answered
		return true
	}
	if r.is(blocks) && s.relay.frozen { // the next process sends it
		return false
	}
	if r.is(pinned) {
		if r.link.closed {
			r.state = answered
		} else {
			r.link.send(r)
		}
		return true
	}
	to := s.serverFor(r)
	if s.delayed = false; s.onlyTo != nil && !s.mayOutliveClient(r, to) {
		s.gaveUp = true
		return false
	}
	if to == nil {
		s.relay.look = true
		return s.giveUp(r, nil)
	}
	if s.forestalled(r, to) {
		return true
	}
	if r.is(callsByHash) && !s.provideScripts(r, to) {
		return s.giveUp(r, to)
	} else if r.is(abandoned) {
		return s.dispatch(r)
	}
	l := s.linkTo(to, r)
	switch {
	case s.open > 0 && s.overtakes(r, l):
		return false
	case l == nil || !l.ready || l.crowded() || s.relay.now.Before(s.rests):
		return s.giveUp(r, to)
	}
	if r.refusal == none || r.is(blocks) {
		s.since = time.Time{}
	}
	if s.open == 0 {
		s.era = s.relay.era
	}
	s.last = l
	s.prepare(r, l)
	l.send(r)
	return true
}

func (s *session) serverFor(r *request) *server {
	switch {
	case r.is(checks):
		return s.relay.server(s.relay.route.Login)
	case s.held(r), r.is(publishes) && s.relay.awaitsSubscribers():
		return nil
	case r.only != nil, r.node != nil, r.ask != nil:
		return cmp.Or(r.only, r.node, r.ask)
	}
	to := s.target(r.slot, r.is(listens))
	if r.refusal == demoted && to == r.link.server {
		return nil
	}
	return to
}

// forestalled answers a request that must not reach the server, and reports whether it did.
func (s *session) forestalled(r *request, to *server) bool {
	switch {
	case r.is(watched) && (s.watch == nil || s.watch.server != to):
		s.closeWatch()
		s.fail(r, s.Login.Protocol.Null('*'))
	case r.only != nil && !to.master:
		s.Lineage = brokenLineage
		s.fail(r, []byte(":0\r\n"))
	case r.node != nil && !s.relay.routes(to):
		s.fail(r, nil)
	case r.is(unchecked) && to.master:
		s.fail(r, resp.Error("READONLY redfleet proxy: this is the read port, and no replica is available to check whether this command writes"))
	default:
		return false
	}
	return true
}

// overtakes reports whether r, sent on l, could run before an earlier request of the session.
// Reordering across cluster masters is safe while each key stays on one master.
func (s *session) overtakes(r *request, l *link) bool {
	if !s.relay.Cluster || r.refusal != none {
		return l != s.last || s.era != s.relay.era
	}
	return l == nil || l.owner != s.last.owner || s.era != s.relay.era
}

// prepare sends the commands that must directly precede r.
func (s *session) prepare(r *request, l *link) {
	s.touch(r, l)
	if r.is(blocks) {
		s.shorten(r)
		l.identify()
	}
	if r.is(confirms) {
		s.mark(l)
	}
	if r.ask != nil {
		l.tell(resp.Command("ASKING"))
	} else if r.caching != nil {
		l.tell(r.caching)
	}
}

// giveUp fails the request and returns true if the session is overdue.
func (s *session) giveUp(r *request, to *server) bool {
	if !s.overdue() {
		s.delayed = to != nil && to.why == "" && r.refusal != early
		return false
	}
	why := s.relay.route.Why
	if to != nil {
		why = fmt.Sprintf("%s: %s", to.addr, cmp.Or(to.why, "the server is too busy"))
	}
	s.relay.stats.Unsent++
	r.failed = true
	s.failUnsent(r, why)
	return true
}

// failUnsent fails a request that never ran, or disconnects the client as a stopped server would.
func (s *session) failUnsent(r *request, why string) {
	if len(r.reply) > 0 && r.state == waiting { // the server's error is more specific
		r.state = answered
	} else {
		s.fail(r, s.relay.unsent(why))
	}
	if (r.is(blocks) || s.relay.CloseInDoubt) && !s.lockedOut() { // a lockout persists, so return the reason
		s.abandon(r)
		s.relay.logClosed(r.reply)
	}
}

// logClosed logs the error that a client did not get, at most once a minute.
func (r *Relay) logClosed(reply []byte) {
	if r.now.Sub(r.loggedClosed) >= time.Minute {
		r.loggedClosed = r.now
		r.Log.WithField("error", resp.Text(reply[bytes.LastIndex(reply, []byte("\n-"))+1:])).
			Warn("disconnected a client because no server was available for its command")
	}
}

// overdue reports whether the wait limit has passed. If not, it schedules a retry.
func (s *session) overdue() bool {
	r := s.relay
	if s.since.IsZero() {
		s.since = r.now
	}
	if r.now.Sub(s.since) >= s.waitLimit() {
		return true
	}
	s.wait()
	return false
}

func (s *session) wait() {
	if !s.waits {
		s.waits, s.relay.waiting = true, append(s.relay.waiting, s)
	}
}

// unsent returns the error for a command that was never sent. Clients retry on its code.
func (r *Relay) unsent(why string) []byte {
	return resp.Error(fmt.Sprintf("MASTERDOWN redfleet proxy: the command was not sent, because no server was available in time (%s)",
		cmp.Or(r.lockout.Why, why, "no recent reply from a majority of sentinels")))
}

// inDoubt is the error for a lost reply. No client knows its code, so none retries automatically.
const inDoubt = "-INDOUBT redfleet proxy: the command was sent but the server did not reply; it may or may not have been executed\r\n"

// fail answers a request locally.
func (s *session) fail(r *request, reply []byte) {
	each := reply
	if r.is(executes) {
		each = []byte(queued)
	}
	if r.is(subscribes) {
		each = nil
	}
	replies := bytes.Repeat(each, r.last-r.first-1)
	if r.is(executes) && r.first == 0 { // the first is for MULTI
		replies = append([]byte(resp.OK), replies[len(queued):]...)
	}
	s.hold(r, append(replies, reply...))
	r.state = answered
}
