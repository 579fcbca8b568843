package relay

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// notices is the state for Redis Enterprise's maintenance notifications ("smart client handoffs").
type notices struct {
	self  Peer
	peers []Peer
	// leaving means the proxy will exit no later than exitBy.
	leaving bool
	exitBy  time.Time
	// sequence numbers the last notice. Clients ignore a repeated number, even from another proxy.
	sequence int
}

// handleMaintNotifications handles CLIENT MAINT_NOTIFICATIONS.
func (s *session) handleMaintNotifications(c call) bool {
	var words []string
	for _, arg := range c.args[2:min(len(c.args), 8)] {
		words = append(words, strings.ToLower(string(arg)))
	}
	kinds := []string{"internal-ip", "internal-fqdn", "external-ip", "external-fqdn", "none"}
	switch {
	case slices.Equal(words, []string{"off"}):
		s.Endpoint = ""
	case s.Login.Protocol != resp.V3:
		return s.refuse("ERR notifications require RESP3: send HELLO 3 first")
	case slices.Equal(words, []string{"on"}) && s.Outside:
		s.Endpoint = "external-ip"
	case slices.Equal(words, []string{"on"}):
		s.Endpoint = "internal-ip"
	case len(words) == 3 && words[0] == "on" && words[1] == "moving-endpoint-type" && slices.Contains(kinds, words[2]):
		s.Endpoint = words[2]
	default:
		return s.refuse("ERR syntax error")
	}
	s.replyOK()
	s.handshakeEnd, s.redirected = s.relay.now.Add(handshakeTime), false
	return true
}

// handshakeTime is how long a client may take to name its library after it has enabled notifications.
const handshakeTime = 500 * time.Millisecond

// canRedirect reports whether the client follows a MOVING notice safely. Before 9.24, go-redis can use the new connection
// during its handshake, and then returns the replies of other commands without an error.
func (s *session) canRedirect() bool {
	if s.Endpoint == "" {
		return false
	}
	series := fleet.SeriesNumber(s.LibVersion)
	return !strings.HasPrefix(s.Library, "go-redis") || series < 900 || series >= 924
}

// noticeHeader starts a push with its name and sequence number. more is the count of further values.
func (r *Relay) noticeHeader(name string, more int) []byte {
	return resp.AppendHead(resp.AppendBulk(resp.V3.Push(nil, 2+more), name), ':', r.sequence)
}

func (r *Relay) nextSequence() { r.sequence = max(r.sequence+1, int(r.now.UnixMilli()%math.MaxInt32)) }

func seconds(d time.Duration) int { return max(1, int(d.Round(time.Second).Seconds())) }

// notifyFailover announces the start or end of a failover, so clients can extend their timeouts.
func (r *Relay) notifyFailover(begins bool) {
	r.nextSequence()
	const shards = `["1"]`
	frame := resp.AppendBulk(r.noticeHeader("FAILED_OVER", 1), shards)
	if begins {
		frame = resp.AppendBulk(resp.AppendHead(r.noticeHeader("FAILING_OVER", 2), ':', seconds(r.Limits.Wait)), shards)
	}
	for _, s := range r.allSessions() {
		if s.Endpoint != "" && !s.Reads && s.Warned != begins {
			s.Warned = begins
			s.push(frame)
			s.markDirty()
		}
	}
}

// RedirectClients redirects clients that enabled notifications to the given proxies, and waits until they
// disconnect or within elapses.
func (r *Relay) RedirectClients(to []Peer, within time.Duration) {
	if len(to) == 0 {
		return
	}
	r.post(func() {
		r.peers, r.leaving, r.exitBy = to, true, r.now.Add(within)
		r.nextSequence()
	})
	r.await(within, r.redirectDueClients)
}

// redirectDueClients sends the MOVING notices that are due, and reports whether all clients that can move have left.
func (r *Relay) redirectDueClients() (allLeft bool) {
	allLeft = true
	for _, s := range r.allSessions() {
		if !s.canRedirect() {
			continue
		}
		allLeft = false
		if handshakeDone := s.LibVersion != "" || r.now.After(s.handshakeEnd); handshakeDone && !s.redirected {
			s.redirected = true
			s.push(s.movingNotice())
			s.markDirty()
		}
	}
	return allLeft
}

// movingNotice returns the session's MOVING notice. All connections from one host go to the same proxy,
// because libraries apply the first notice to their whole pool.
func (s *session) movingNotice() []byte {
	r := s.relay
	if len(r.peers) == 0 {
		return nil
	}
	to := r.peers[s.Home%len(r.peers)]
	var b []byte
	if r.Cluster && s.nodeOf(r.self) != s.nodeOf(to) { // make cluster clients reload their slot map
		b = resp.AppendHead(resp.AppendHead(r.noticeHeader("SMIGRATED", 1), '*', 1), '*', 3)
		b = resp.AppendBulk(b, s.nodeOf(r.self).addr.String())
		b = resp.AppendBulk(resp.AppendBulk(b, s.nodeOf(to).addr.String()), "0-16383")
	}
	b = resp.AppendHead(append(b, r.noticeHeader("MOVING", 2)...), ':', seconds(r.exitBy.Sub(r.now)))
	if s.Endpoint == "none" {
		return append(b, resp.V3.Null('$')...)
	}
	return resp.AppendBulk(b, s.peerAddr(to, s.Endpoint).String())
}
