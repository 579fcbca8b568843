package relay

import (
	"bytes"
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
	none refusal = iota
	// broken means the link failed and the request was not fully written, or is harmless.
	broken
	// demoted means the server has become a replica.
	demoted
	// redirected means MOVED or ASK.
	redirected
	// early means the server is not ready.
	early
)

// judge classifies the errors that a server returns before executing a command. It matches the full
// text, because a script can write and then return an error with the same code.
func (s *session) judge(r *request, reply []byte) refusal {
	text, cluster := strings.TrimPrefix(resp.Text(reply), "EXECABORT Transaction discarded because of: "), s.relay.Cluster
	code, rest, _ := strings.Cut(text, " ")
	unblocked := r.is(blocks) && code == "UNBLOCKED" && strings.HasPrefix(rest, "force unblock")
	switch text {
	case "LOADING Redis is loading the dataset in memory", "LOADING Valkey is loading the dataset in memory",
		"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.":
		return early
	case "TRYAGAIN Multiple keys request during rehashing of slot", "CLUSTERDOWN The cluster is down", "CLUSTERDOWN Hash slot not served",
		"CLUSTERDOWN The cluster is down and only accepts read commands":
		if cluster {
			return early
		}
	}
	switch {
	case code == "UNBLOCKED" && r.is(blocks) && r.link.cancel == cancelling:
		return broken
	case cluster && (code == "MOVED" || code == "ASK"):
		return s.redirect(r, code == "ASK", rest)
	case unblocked && (cluster || s.Reads):
		return early
	case unblocked, strings.HasPrefix(text, readOnly) && !s.Reads && !cluster: // retried only on another server
		return demoted
	}
	return none
}

// redirect follows MOVED or ASK, but only to a cluster member, since a script can forge the error.
func (s *session) redirect(r *request, once bool, where string) refusal {
	relay := s.relay
	number, address, _ := strings.Cut(where, " ")
	slot, err := strconv.Atoi(number)
	colon := strings.LastIndexByte(address, ':')
	if err != nil || slot < 0 || slot >= fleet.SlotCount || colon < 0 || r.is(scripted) && slot != r.slot {
		return none
	}
	var named fleet.Addr
	_ = named.UnmarshalText([]byte(net.JoinHostPort(address[:colon], address[colon+1:]))) // on error, matches no server
	to := relay.server(relay.route.Servers[named])
	relay.look = relay.look || !once || to == nil
	switch r.slot, r.ask = slot, nil; {
	case to == nil:
	case once:
		r.ask = to
	default:
		relay.correct(slot, to)
	}
	if to == nil || r.refusal != none { // two servers may redirect to each other for a while
		s.rests = relay.now.Add(retryEvery)
	}
	return redirected
}

// receive handles one of a request's replies.
func (s *session) receive(r *request, reply []byte) {
	if r.got == 0 {
		s.hold(r, nil)
	}
	index, failed := r.got, resp.Failed(reply)
	if r.got++; failed && r.is(subscribes) {
		r.got = r.replies
	}
	if failed && r.state == sent && !r.is(checks|pinned) {
		if why := s.judge(r, reply); why != none {
			r.state, r.refusal = refused, why
		}
	}
	s.largest = max(len(reply), s.largest-s.largest/8)
	last := r.got == r.replies
	if failed {
		s.noteRefusal(reply)
	}
	if last && r.is(callsByHash|flushesScripts) {
		s.noteScripts(r, reply)
	}
	switch {
	case index < r.first || index >= r.last:
	case last && r == s.head && r.state == sent && r.reply == nil && r.finish == nil && !r.is(muted):
		s.push(reply)
	default:
		s.hold(r, append(r.reply, reply...))
	}
	if last {
		s.settle(r)
	}
}

// settle records that a request has left its link.
func (s *session) settle(r *request) {
	s.open--
	s.stir()
	if r.state == sent {
		r.state, s.since = answered, time.Time{}
		s.deliver()
		return
	}
	s.refused++
	if r.refusal == demoted && r.link.server.master { // a late refusal by the previous master says nothing about this route
		s.relay.route.Until, s.relay.leased, s.relay.look = s.relay.now, false, true
	}
}

// mostLosses bounds how often a request that is safe to repeat is lost with its link. A server closes each link on
// which the reply exceeds its limits.
const mostLosses = 3

// lose is settle for a request whose link broke.
func (s *session) lose(r *request, written bool) {
	if written && r.link.key.login.In && r.link.retired.IsZero() && s.relay.route.Gate == Open {
		r.losses++
	}
	switch {
	case r.is(pinned):
	case r.state == refused: // an aborted transaction
		s.hold(r, nil)
	case !written || r.losses < mostLosses && (r.is(harmless) || s.Reads && !r.is(publishes|unchecked)):
		r.state, r.refusal = refused, broken
		s.hold(r, nil)
	default:
		s.fail(r, []byte(inDoubt))
		// Workers treat an unknown error as fatal, and reconnect when the connection is closed.
		if r.state = sent; r.is(blocks) || s.relay.CloseInDoubt {
			s.abandon(r)
		}
	}
	s.settle(r)
}

// reconsider requeues refused requests once none is in flight.
func (s *session) reconsider() {
	var replica *link
	for r := s.head; r != nil; r = r.next {
		switch {
		case r.state == refused && r.refusal == early && r.overtaken():
			r.state = answered
			continue
		case r.state == refused && r.refusal == redirected && r.ask == nil && r.overtaken():
			s.fail(r, resp.Error("TRYAGAIN redfleet proxy: the command was not executed, because its slot moved and a later command overtook it"))
			continue
		case r.state == refused:
		case r.state == answered && replica != nil && r.link == replica && !r.is(publishes):
			// A replica answered, so the request changed nothing but missed the writes refused
			// before it.
			r.refusal = demoted
			s.hold(r, nil)
		default:
			continue
		}
		switch r.state = waiting; r.refusal {
		case demoted:
			replica = r.link
		case early:
			s.rests = s.relay.now.Add(retryEvery)
		case redirected:
			s.hold(r, nil) // clients must not see the redirect
		case broken:
			r.ask = nil
		}
		s.relay.stats.Again++
	}
	s.refused, s.unsent = 0, s.head
}

// overtaken reports whether a later request for the same slot has run, so a retry would be out of
// order.
func (r *request) overtaken() bool {
	for later := r.next; later != nil; later = later.next {
		if later.state == answered && later.link == r.link && later.slot == r.slot && !r.session.Reads {
			return true
		}
	}
	return false
}

// doubted reports whether a reply ends with the INDOUBT error.
func doubted(reply []byte) bool { return bytes.HasSuffix(reply, []byte(inDoubt)) }
