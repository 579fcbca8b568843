package relay

import (
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// refusal is the reason a sent request was not executed.
type refusal uint8

const (
	notRefused refusal = iota
	// broken means the link failed and the request was not fully written, or is safe to repeat.
	broken
	// demoted means the server has become a replica.
	demoted
	// redirected means MOVED or ASK.
	redirected
	// notReady means the server cannot serve the request yet, for example while it loads data.
	notReady
	// cutOver means the group has been closed to writes, and its clients are about to be moved to another.
	cutOver
)

// classifyError classifies the errors that a server returns before executing a command. It matches the full
// text, because a script can write and then return an error with the same code.
func (s *session) classifyError(r *request, reply []byte) refusal {
	text, cluster := strings.TrimPrefix(resp.Text(reply), "EXECABORT Transaction discarded because of: "), s.relay.Cluster
	code, rest, _ := strings.Cut(text, " ")
	unblocked := r.is(blocks) && !r.is(blocksInModule) && code == "UNBLOCKED" && strings.HasPrefix(rest, "force unblock")
	switch text {
	case "LOADING Redis is loading the dataset in memory", "LOADING Valkey is loading the dataset in memory",
		"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.":
		return notReady
	case "TRYAGAIN Multiple keys request during rehashing of slot", "CLUSTERDOWN The cluster is down",
		"CLUSTERDOWN Hash slot not served", "CLUSTERDOWN The cluster is down and only accepts read commands":
		if cluster {
			return notReady
		}
	}
	switch {
	case s.relay.closedByCutover(text):
		return cutOver
	case code == "UNBLOCKED" && r.is(blocks) && r.link.cancel == cancelling:
		return broken
	case cluster && (code == "MOVED" || code == "ASK"):
		return s.followRedirect(r, code == "ASK", rest)
	case unblocked && (cluster || s.Reads):
		return notReady
	case unblocked, strings.HasPrefix(text, readOnly) && !s.Reads && !cluster: // retried only on another server
		return demoted
	}
	return notRefused
}

// followRedirect follows MOVED or ASK, but only to a cluster member, since a script can forge the error.
func (s *session) followRedirect(r *request, once bool, where string) refusal {
	relay := s.relay
	number, address, _ := strings.Cut(where, " ")
	slot, err := strconv.Atoi(number)
	colon := strings.LastIndexByte(address, ':')
	wellFormed := err == nil && slot >= 0 && slot < fleet.SlotCount && colon >= 0
	if !wellFormed || r.is(scripted) && slot != r.slot {
		return notRefused
	}
	var named fleet.Addr
	_ = named.UnmarshalText([]byte(net.JoinHostPort(address[:colon], address[colon+1:]))) // on error, matches no server
	to := relay.server(relay.route.Servers[named])
	relay.needsRefresh = relay.needsRefresh || !once || to == nil
	r.slot = slot
	r.ask = nil
	switch {
	case to == nil:
	case once:
		r.ask = to
		relay.applyAsk(slot)
	default:
		relay.applyMoved(slot, to)
	}
	if to == nil || r.refusal != notRefused { // two servers may redirect to each other for a while
		s.wait.retryAt = relay.now.Add(retryInterval)
	}
	return redirected
}

// receiveReply handles one of a request's replies.
func (s *session) receiveReply(r *request, reply []byte) {
	if r.replies.received == 0 {
		s.storeReply(r, nil)
	}
	index, failed := r.replies.received, resp.Failed(reply)
	if r.replies.received++; failed && r.is(subscribes) {
		r.replies.received = r.replies.expected
	}
	if failed && r.state == sent && !r.is(checksPassword|pinned) {
		if why := s.classifyError(r, reply); why != notRefused {
			r.state, r.refusal = refused, why
		}
	}
	s.queue.replySize = max(len(reply), s.queue.replySize-s.queue.replySize/8)
	last := r.replies.received == r.replies.expected
	if failed {
		s.detectEvalDenied(reply)
	} else if last && r.is(unknown) {
		r.link.RanUnknown, r.link.HasState = true, r.link.HasState || r.is(setsState)
	}
	if last && r.is(callsByHash|flushesScripts) {
		s.updateScripts(r, reply)
	}
	switch {
	case !r.replies.forClient(index):
	case last && r == s.queue.head && r.state == sent && r.reply == nil && r.finish == nil && !r.is(muted):
		s.push(reply)
	default:
		s.storeReply(r, append(r.reply, reply...))
	}
	if last {
		s.finishAttempt(r)
	}
}

// finishAttempt records that a request has left its link.
func (s *session) finishAttempt(r *request) {
	s.queue.inFlight--
	s.markDirty()
	if r.state == sent {
		r.state, s.wait.since, s.queue.partlyAnswered = answered, time.Time{}, true
		s.deliver()
		return
	}
	s.queue.refused++
	if r.refusal == demoted && r.link.server.master {
		// The lease ends only for the current master: a late refusal by the previous one does not affect it.
		s.relay.route.Until, s.relay.leased, s.relay.needsRefresh = s.relay.now, false, true
	}
}

// maxLosses bounds how often a request that is safe to repeat is lost with its link. A server closes each link on
// which the reply exceeds its limits.
const maxLosses = 3

// handleLostRequest retries a request whose link broke if that is safe, and otherwise fails it as in doubt.
func (s *session) handleLostRequest(r *request, written bool) {
	if written && r.link.key.login.In && r.link.retiredAt.IsZero() && s.relay.route.Gate == Open {
		r.losses++
	}
	switch {
	case r.is(pinned):
	case r.state == refused: // an aborted transaction
		s.storeReply(r, nil)
	case !written || r.losses < maxLosses && (r.is(repeatable) || s.Reads && !r.is(publishes|mayWrite)):
		r.state, r.refusal = refused, broken
		s.storeReply(r, nil)
	default:
		s.fail(r, []byte(inDoubt))
		r.inDoubt = true
		// Workers treat an unknown error as fatal, and reconnect when the connection is closed.
		r.state = sent
		if r.is(blocks) || s.relay.CloseInDoubt {
			s.abandon(r)
		}
	}
	s.finishAttempt(r)
}

// requeueRefused requeues refused requests once none is in flight.
func (s *session) requeueRefused() {
	var rejecting *link
	var why refusal
	for r := s.queue.head; r != nil; r = r.next {
		switch {
		case r.state == refused && r.refusal == notReady && r.overtaken():
			r.state = answered
			continue
		case r.state == refused && r.refusal == redirected && r.ask == nil && r.overtaken():
			s.fail(r, resp.Error("TRYAGAIN redfleet proxy: the command was not executed, because its slot moved and a later command overtook it"))
			continue
		case r.state == refused:
		case r.state == answered && rejecting != nil && r.link == rejecting && !r.is(publishes):
			// The server rejects writes, so the request changed nothing but missed the writes refused before it.
			r.refusal = why
			s.storeReply(r, nil)
		default:
			continue
		}
		r.state = waiting
		switch r.refusal {
		case demoted:
			rejecting, why = r.link, demoted
		case cutOver:
			rejecting, why = r.link, cutOver
			s.storeReply(r, nil)
			s.wait.retryAt = s.relay.now.Add(retryInterval)
		case notReady:
			s.wait.retryAt = s.relay.now.Add(retryInterval)
		case redirected:
			s.storeReply(r, nil) // clients must not see the redirect
		case broken:
			r.ask = nil
		}
		s.relay.stats.Resent++
	}
	s.queue.refused, s.queue.unsent = 0, s.queue.head
}

// overtaken reports whether a later request for the same slot has run, so a retry would be out of order.
func (r *request) overtaken() bool {
	for later := r.next; later != nil; later = later.next {
		if later.state == answered && later.link == r.link && later.slot == r.slot && !r.session.Reads {
			return true
		}
	}
	return false
}
