package relay

import (
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
)

// brokenLineage matches no route.
const brokenLineage = ^uint64(0)

// touch remembers where the session may have written since its last WAIT.
func (s *session) touch(r *request, l *link) {
	if r.is(harmless|onlyReads) || s.Reads {
		return
	}
	if s.Lineage == 0 {
		s.Lineage = s.relay.route.Lineage
	}
	if s.relay.Cluster && !slices.Contains(s.Touched, l.server.addr) {
		s.Touched = append(s.Touched, l.server.addr)
	}
}

// confirm handles WAIT and WAITAOF. It queries each master that the session may have written to and
// returns the minimum, or zero if a failover may have lost writes.
func (s *session) confirm(c call) bool {
	var parts []*request
	for i := range max(1, len(s.Touched)) {
		r := s.forward(c.raw, anySlot, own|blocks|harmless|confirms)
		if r.began, parts = s.relay.now, append(parts, r); len(s.Touched) > 0 {
			r.only = s.relay.server(s.Touched[i])
		}
	}
	nobody := []byte(":0\r\n")
	if c.name == "waitaof" {
		nobody = []byte("*2\r\n:0\r\n:0\r\n")
	}
	s.gather(parts, func(replies [][]byte) []byte {
		whole := s.Lineage == 0 || s.Lineage == s.relay.route.Lineage
		if s.Lineage, s.Touched = 0, nil; !whole {
			return nobody
		}
		return least(replies)
	}).flags |= alone
	return true
}

// mark writes on l so that WAIT covers the session's writes on other links. Since Redis 7.2, WAIT
// only covers the connection's own last write. A cluster needs a key, because it does not replicate
// messages.
func (s *session) mark(l *link) {
	if l.Marked || s.Lineage == 0 {
		return
	}
	publish := resp.Command("PUBLISH", redis.WaitChannel, "")
	if helper, ok := s.relay.helper(); ok && l.key.login.User != "" { // a named user may lack the permissions
		as := l.key.login
		helper.DB, helper.Protocol = as.DB, as.Protocol
		l.adjust(as, helper)
		defer l.adjust(helper, as) // nothing but WAIT follows
		if helper.User != "" {     // with PUBLISH the proxy user could announce a switchover
			publish = resp.Command("SPUBLISH", redis.WaitChannel, "")
		}
	}
	var marks *request
	if s.relay.Cluster {
		key := keyIn(0) // a master without slots rejects this key
		if i := slices.IndexFunc(s.relay.shards, func(sh *shard) bool { return sh.master == l.server }); i >= 0 {
			key = keyIn(s.relay.shards[i].slot)
		}
		marks = l.tell(slices.Concat([]byte(multi), resp.Command("SET", key, ""), resp.Command("DEL", key), []byte(exec)))
		if marks.replies = 4; s.watch == l { // EXEC ends the WATCH, so the client's own EXEC has to fail
			s.watch = nil
		}
	} else {
		marks = l.tell(publish)
	}
	marks.finish = func(reply []byte) []byte {
		if l.Marked = true; resp.Failed(reply) { // later writes use this link, so only this WAIT is affected
			s.Lineage = brokenLineage
		}
		return nil
	}
}

// keyIn returns an internal key that hashes to slot.
func keyIn(slot int) string {
	for n := 0; ; n++ {
		if tag := strconv.Itoa(n); fleet.SlotOf(tag) == slot {
			return "redfleet:{" + tag + "}:wait"
		}
	}
}
