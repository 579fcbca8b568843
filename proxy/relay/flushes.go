package relay

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

// Flushes returns the last flush of each recent client, oldest first.
func (r *Relay) Flushes() (all []traffic.Flush) {
	r.call(func() { all = slices.Clone(r.flushes) })
	return all
}

// handleFlush forwards FLUSHALL or FLUSHDB, and remembers the client for `redfleet clients`.
func (s *session) handleFlush(c call) bool {
	if !s.passThrough(c) {
		return false
	}
	s.recordFlush(s.queue.tail, c.name)
	return true
}

// recordFlush remembers the client of a request that has a flush, unless the reply shows that it did not run.
func (s *session) recordFlush(r *request, command string) {
	f := traffic.Flush{At: s.relay.now, Command: strings.ToUpper(command), DB: s.Login.DB, Address: traffic.UnixSocket,
		Name: traffic.Shorten(s.Name), User: cmp.Or(s.Login.User, "default")}
	if !s.Socket {
		f.Address = s.remote.String()
	}
	finish := r.finish
	r.finish = func(reply []byte) []byte {
		if finish != nil {
			reply = finish(reply)
		}
		ran := !resp.Failed(reply)
		if r.is(runsTransaction) {
			ran = len(resp.Items(bytes.TrimLeft(reply, resp.OK+queued))) > 0
		}
		if ran || r.inDoubt || string(reply) == inDoubt { // the last is a merged reply
			s.relay.flushes = traffic.AddFlush(s.relay.flushes, f)
		}
		return reply
	}
}
