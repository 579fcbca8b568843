package relay

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// sendQueued dispatches waiting requests in order and reports whether none is left.
func (s *session) sendQueued() bool {
	if s.queue.refused > 0 {
		if s.queue.inFlight > 0 {
			return false
		}
		s.requeueRefused()
	}
	for ; s.queue.unsent != nil && !s.closed; s.queue.unsent = s.queue.unsent.next {
		if r := s.queue.unsent; r.state == waiting && !s.dispatch(r) {
			s.deliver()
			return false
		}
	}
	s.deliver()
	if s.queue.head == nil && s.in.empty() {
		s.wait.since, s.queue.partlyAnswered = time.Time{}, false
	}
	return !s.closed
}

// dispatch sends or answers a request. It returns false if the request must wait.
func (s *session) dispatch(r *request) bool {
	if r.is(abandoned) {
		r.state = answered
		return true
	}
	if r.is(blocks) && s.relay.handover.frozen || s.relay.handover.disconnecting { // its successor or the client sends it
		return false
	}
	if s.relay.holdsPipelines && !s.Reads && !s.inPipeline() {
		s.scheduleRetry()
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
	s.wait.benign = false
	if s.wait.onlyTo != nil && !s.wait.allows(r, to) {
		s.gaveUp = true
		return false
	}
	if to == nil {
		s.relay.needsRefresh = true
		return s.failIfOverdue(r, nil)
	}
	if s.intercept(r, to) {
		return true
	}
	if s.awaitsLease(r, to) {
		s.relay.needsRefresh = true
		return s.failIfOverdue(r, to)
	}
	if r.is(callsByHash) && !s.provideScripts(r, to) {
		return s.failIfOverdue(r, to)
	} else if r.is(abandoned) {
		return s.dispatch(r)
	}
	l := s.linkTo(to, r)
	switch {
	case s.queue.inFlight > 0 && s.overtakes(r, l):
		return false
	case l == nil || !l.ready || l.congested() || s.relay.now.Before(s.wait.retryAt) || !l.admit(r):
		return s.failIfOverdue(r, to)
	}
	if r.refusal == notRefused || r.is(blocks) {
		s.wait.since = time.Time{}
	}
	if s.queue.inFlight == 0 {
		s.generation = s.relay.generation
	}
	if s.Reads && !r.is(checksPassword) {
		s.relay.stats.Reads[to.locality]++
	}
	s.lastLink = l
	s.sendPrelude(r, l)
	l.send(r)
	return true
}

func (s *session) serverFor(r *request) *server {
	switch {
	case r.is(checksPassword):
		return s.relay.server(s.relay.route.AuthServer)
	case s.mustHold(r), r.is(publishes) && s.relay.handover.awaitsSubscribers(s.relay.now):
		return nil
	case r.onlyMaster != nil, r.fixedNode != nil, r.ask != nil:
		return cmp.Or(r.onlyMaster, r.fixedNode, r.ask)
	}
	to := s.target(r.slot, r.is(listens))
	if r.is(mayWrite) && to != nil && to.master && s.Reads {
		return s.replicaFor(r)
	}
	if r.refusal == demoted && to == r.link.server {
		return nil
	}
	return to
}

// intercept answers a request that must not reach the server, and reports whether it did.
func (s *session) intercept(r *request, to *server) bool {
	switch {
	case r.is(watched) && (s.watch == nil || s.watch.server != to):
		s.clearWatch()
		s.fail(r, s.Login.Protocol.Null('*'))
	case r.onlyMaster != nil && !to.master:
		s.Lineage = brokenLineage
		s.fail(r, []byte(":0\r\n"))
	case r.fixedNode != nil && !s.relay.isRouted(to):
		s.fail(r, nil)
	case r.is(mayWrite) && to.master:
		s.fail(r, resp.Error("READONLY redfleet proxy: this is the read port, and no replica is available to check whether this command writes"))
	default:
		return false
	}
	return true
}

// overtakes reports whether r, sent on l, could run before an earlier request of the session.
// Reordering across cluster masters is safe while each key stays on one master.
func (s *session) overtakes(r *request, l *link) bool {
	if !s.relay.Cluster || r.refusal != notRefused {
		return l != s.lastLink || s.generation != s.relay.generation
	}
	return l == nil || l.owner != s.lastLink.owner || s.generation != s.relay.generation
}

// sendPrelude sends the commands that must directly precede r.
func (s *session) sendPrelude(r *request, l *link) {
	s.recordWrite(r, l)
	if r.is(blocks) {
		s.shortenTimeout(r)
		l.requestID()
	}
	if r.is(waitsForReplicas) {
		s.writeWaitMarker(l)
	}
	if r.ask != nil {
		l.sendAsking()
	} else if r.caching != nil {
		l.sendInternal(r.caching)
	}
}

// sendAsking sends ASKING under the client's login, because AUTH would clear it. If the user may not run it, the next
// command is redirected until its slot has moved.
func (l *link) sendAsking() {
	l.sendInternal(resp.Command("ASKING")).finish = func(reply []byte) []byte {
		if r := l.relay; bytes.HasPrefix(reply, []byte("-NOPERM")) && r.askingLog.allow(r.now) {
			r.Log.Warnf("commands of user %s wait while their slot moves, because it lacks +asking on %s; "+
				"add the user to the spec, or upgrade that node's agent",
				cmp.Or(l.key.login.User, "default"), l.server.addr)
		}
		return nil
	}
}

// failIfOverdue fails the request and returns true if the session is overdue.
func (s *session) failIfOverdue(r *request, to *server) bool {
	if !s.overdue() {
		s.wait.benign = to != nil && to.lastError == "" && r.refusal != notReady && !s.awaitsLease(r, to)
		return false
	}
	why := s.relay.route.Why
	if to != nil {
		why = "the server is too busy"
		if s.relay.synchronous && !s.Reads {
			why = notConfirming
		} else if s.awaitsLease(r, to) {
			why = NotConfirmed
		}
		why = fmt.Sprintf("%s: %s", to.addr, cmp.Or(to.lastError, why))
	}
	s.relay.stats.Unsent++
	r.failed = true
	s.failUnsent(r, why)
	return true
}

// failUnsent fails a request that never ran, or disconnects the client as a stopped server would.
func (s *session) failUnsent(r *request, why string) {
	if r.refusal == cutOver {
		why = "the group is being cut over to another one"
	}
	if len(r.reply) > 0 && r.state == waiting { // the server's error is more specific
		r.state = answered
	} else {
		s.fail(r, s.relay.unsentError(why))
	}
	if (r.is(blocks) || s.relay.CloseInDoubt) && !s.lockedOut() { // a lockout persists, so return the reason
		s.abandon(r)
		s.relay.logClosed(r.reply)
	}
}

// logClosed logs the error that a client did not get, at most once a minute.
func (r *Relay) logClosed(reply []byte) {
	if r.closedLog.allow(r.now) {
		r.Log.WithField("error", resp.Text(reply[bytes.LastIndex(reply, []byte("\n-"))+1:])).
			Warn("disconnected a client because no server was available for its command")
	}
}

// overdue reports whether the wait limit has passed. If not, it schedules a retry.
func (s *session) overdue() bool {
	r := s.relay
	if s.wait.since.IsZero() {
		s.wait.since = r.now
	}
	if r.now.Sub(s.wait.since) >= s.waitLimit() {
		return true
	}
	s.scheduleRetry()
	return false
}

func (s *session) scheduleRetry() {
	if !s.wait.listed {
		s.wait.listed, s.relay.work.waiting = true, append(s.relay.work.waiting, s)
	}
}

// unsentError returns the error for a command that was never sent. Clients retry on its code.
func (r *Relay) unsentError(why string) []byte {
	return resp.Error(fmt.Sprintf("MASTERDOWN redfleet proxy: the command was not sent, because no server was available in time (%s)",
		cmp.Or(r.auth.lockout.Why, why, "no recent reply from a majority of sentinels")))
}

// inDoubt is the error for a lost reply. No client knows its code, so none retries automatically.
const inDoubt = "-INDOUBT redfleet proxy: the command was sent but the server did not reply; it may or may not have been executed\r\n"

// fail answers a request locally. If the client expects several replies, reply is the last.
func (s *session) fail(r *request, reply []byte) {
	each := reply
	if r.is(runsTransaction) {
		each = []byte(queued)
	}
	if r.is(subscribes) {
		each = nil
	}
	replies := bytes.Repeat(each, r.replies.last-r.replies.first-1)
	if r.is(runsTransaction) && r.replies.first == 0 { // the first is for MULTI
		replies = append([]byte(resp.OK), replies[len(queued):]...)
	}
	s.storeReply(r, append(replies, reply...))
	r.state = answered
}
