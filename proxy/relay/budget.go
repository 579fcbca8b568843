package relay

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// charge records and returns the session's buffered bytes.
func (s *session) charge() int {
	size := max(len(s.in), cap(s.inPiece)) + s.backlog.size + s.kept + s.out.size
	if s.Transaction != nil {
		size += len(s.Transaction.Commands)
	}
	for _, l := range s.links {
		size += max(len(l.partial), cap(l.partialPiece))
	}
	s.relay.stats.Buffered += size - s.charged
	s.charged = size
	return size
}

// keepBudget evicts the largest sessions until the total fits in GroupBuffer.
func (r *Relay) keepBudget() {
	for r.stats.Buffered > r.Limits.GroupBuffer {
		slices.MaxFunc(all[*session](&r.sessions), func(a, b *session) int { return cmp.Compare(a.charged, b.charged) }).evict("group_buffer_mb")
	}
}

// evict closes a session that exceeds a memory limit. It sends the reason unless that could be
// mistaken for a pending reply.
func (s *session) evict(limit string) {
	s.relay.stats.Evicted++
	s.relay.Log.WithField("client", s.Name).WithField("bytes", s.charged).
		Warnf("disconnected a client whose buffers exceeded %s: it is not reading replies, or is sending too much at a time", limit)
	if s.socket != nil && s.out.size == 0 && s.open == 0 {
		_, _ = s.socket.Write(resp.Error("ERR redfleet proxy: this client's buffers exceed " + limit + "; the connection is closed"))
	}
	s.close()
}
