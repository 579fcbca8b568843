package relay

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// transaction buffers the commands since MULTI. They are sent together at EXEC, so they need no
// dedicated link and a failover cannot split them.
//
// If a client waits for QUEUED, a server still validates the commands, in a transaction that is
// then discarded.
type transaction struct {
	// Commands holds Count commands. The first Told of them, ToldBytes long, have been answered.
	Commands               []byte
	Count, Told, ToldBytes int
	Slot                   int
	// Unanswered means MULTI has no reply yet. A pipelined transaction is answered completely or
	// not at all, because libraries resend only a pipeline that got no reply.
	Unanswered bool
	// Failed means a command was rejected, and Crosses that the keys span slots.
	Failed, Crosses bool
	// Selects maps the index of each SELECT to its database.
	Selects map[int]int
	// These are the flags of the same names.
	Unchecked, Own, CallsByHash, FlushesScripts bool
}

const (
	multi   = "*1\r\n$5\r\nMULTI\r\n"
	exec    = "*1\r\n$4\r\nEXEC\r\n"
	discard = "*1\r\n$7\r\nDISCARD\r\n"
	crosses = "CROSSSLOT Keys in request don't hash to the same slot"
)

func (s *session) multi(c call) bool {
	switch {
	case len(c.args) != 1:
		return s.wrongArity(c.name)
	case s.Login.User == "" || s.MayTransact:
		s.Transaction = &transaction{Slot: anySlot, Unanswered: !s.mutes}
	default: // test MULTI first, as a denial would let the next commands run; EXEC always ends it
		r := s.forward([]byte(multi+discard+exec), anySlot, common|harmless|alone)
		r.replies, r.last, r.finish = 3, 2, func(replies []byte) []byte {
			n, _ := new(resp.Replies).Next(replies)
			if s.MayTransact, s.NoDiscard = !resp.Failed(replies), resp.Failed(replies[n:]); s.MayTransact {
				s.Transaction = &transaction{Slot: anySlot}
			}
			return replies[:n]
		}
	}
	return true
}

func (s *session) withoutMulti(c call) bool {
	return s.refuse("ERR " + strings.ToUpper(c.name) + " without MULTI")
}

// transact handles a command after MULTI.
func (s *session) transact(c call) bool {
	t, fault := s.Transaction, ""
	switch c.name {
	case "exec", "discard":
		return s.conclude(c)
	case "multi":
		s.probe()
		return s.refuse("ERR MULTI calls can not be nested")
	case "watch":
		s.probe()
		return s.refuse("ERR WATCH inside MULTI is not allowed")
	case "auth", "hello", "monitor", "sync", "psync", "replconf", "readonly", "readwrite", "asking",
		"subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe":
		fault = "ERR Command not allowed inside a transaction"
	case "client":
		if t.Own = true; !slices.Contains([]string{"id", "getname", "info", "list", "kill", "pause", "unpause", "unblock", "help"}, c.sub()) {
			fault = "ERR Command not allowed inside a transaction"
		}
	case "script":
		if c.sub() == "debug" {
			fault = "ERR Command not allowed inside a transaction"
		}
	}
	if s.relay.Cluster && s.relay.needsAllShards(c) {
		fault = "ERR redfleet proxy: this command runs on all masters of the cluster, so it cannot be used in a transaction"
	}
	if s.Reads && s.relay.writes(c) {
		fault = readOnly
	}
	if fault != "" {
		s.probe()
		t.Failed = true
		return s.refuse(fault)
	}
	s.queue(t, c)
	return true
}

func (s *session) queue(t *transaction, c call) {
	if slot := s.relay.slotOf(c); slot != anySlot {
		if t.Slot != anySlot && t.Slot != slot || msetexCrossesSlots(c) {
			s.probe()
			t.Crosses = true
		}
		t.Slot = slot
	}
	if c.name == "select" && len(c.args) == 2 {
		if t.Selects == nil {
			t.Selects = map[int]int{}
		}
		t.Selects[t.Count], _ = strconv.Atoi(string(c.args[1]))
	}
	f := s.nature(c)
	t.Commands, t.Count, t.Unchecked = append(t.Commands, c.raw...), t.Count+1, t.Unchecked || f&unchecked != 0
	t.CallsByHash, t.FlushesScripts = t.CallsByHash || f&callsByHash != 0, t.FlushesScripts || f&flushesScripts != 0
}

// probe obtains replies for unanswered queued commands and reports whether there were any. It uses
// a shared link, because DISCARD would clear the session's WATCH.
func (s *session) probe() bool {
	t := s.Transaction
	if t == nil || t.Told == t.Count && !t.Unanswered {
		return false
	}
	if t.Unanswered {
		s.ok()
	}
	if t.Unanswered = false; t.Told == t.Count {
		return true
	}
	untold, n := t.Commands[t.ToldBytes:], t.Count-t.Told
	if t.Told, t.ToldBytes = t.Count, len(t.Commands); s.NoDiscard {
		s.answer(bytes.Repeat([]byte(queued), n))
		return true
	}
	r := s.forward(slices.Concat([]byte(multi), untold, []byte(discard)), t.Slot, common|harmless|undoes)
	r.replies, r.first, r.last = n+2, 1, n+1
	r.finish = func(reply []byte) []byte {
		t.Failed = t.Failed || len(reply) != n*len(queued) || bytes.Count(reply, []byte(queued)) != n
		return reply
	}
	return true
}

const queued = "+QUEUED\r\n"

// conclude handles EXEC and DISCARD.
func (s *session) conclude(c call) bool {
	t := s.Transaction
	if c.name == "discard" && len(c.args) != 1 {
		s.probe()
		t.Failed = true
		return s.wrongArity(c.name)
	}
	if s.watch != nil && t.Slot != anySlot && s.relay.Cluster && s.WatchSlot != t.Slot {
		t.Crosses = true
	}
	if c.name == "discard" || len(c.args) != 1 || t.Failed || t.Crosses {
		s.probe()
	}
	if s.deliver(); s.head != nil && (t.Told > 0 || s.Watches || t.Selects != nil) {
		return false
	}
	s.Transaction = nil
	switch {
	case c.name == "discard":
		s.ok()
	case len(c.args) != 1:
		s.refuse("EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command")
	case t.Failed:
		s.refuse("EXECABORT Transaction discarded because of previous errors.")
	case t.Crosses:
		s.refuse(crosses)
	default:
		s.execute(t)
		return true
	}
	s.closeWatch()
	return true
}

func (s *session) execute(t *transaction) {
	f, slot := executes, t.Slot
	if t.Unchecked {
		f |= unchecked
	}
	if t.CallsByHash {
		f |= callsByHash
	}
	if t.FlushesScripts {
		f |= flushesScripts | alone
	}
	if s.Watches {
		f, slot = f|watched|own|alone, s.WatchSlot
	}
	if t.Selects != nil || t.Own {
		f |= own | alone
	}
	r := s.forward(slices.Concat([]byte(multi), t.Commands, []byte(exec)), slot, f)
	r.replies, r.first, r.last = t.Count+2, 1+t.Told, t.Count+2
	if t.Unanswered {
		r.first = 0
	}
	if !r.is(alone) {
		return
	}
	r.finish = func(reply []byte) []byte {
		s.closeWatch()
		as := s.Login
		for i, result := range resp.Items(bytes.TrimLeft(reply, resp.OK+queued)) {
			if db, selects := t.Selects[i]; selects && !resp.Failed(result) {
				as.DB, r.link.key.login.DB = db, db
			}
		}
		s.become(as)
		return reply
	}
}

// watchKeys handles WATCH on a dedicated link. If the link is lost, EXEC replies as if a key had
// changed.
func (s *session) watchKeys(c call) bool {
	slot := s.relay.slotOf(c)
	if s.Watches && slot != s.WatchSlot {
		return s.refuse(crosses)
	}
	r := s.forward(c.raw, slot, own|alone|harmless)
	r.finish = func(reply []byte) []byte {
		switch {
		case resp.Failed(reply):
		case !s.Watches:
			s.Watches, s.WatchSlot, s.watch = true, slot, r.link
		case s.watch != r.link:
			s.tellAll(resp.Command("UNWATCH"), nil)
			s.watch = nil
		}
		return reply
	}
	return true
}

func (s *session) unwatch(c call) bool {
	if len(c.args) != 1 {
		return s.wrongArity(c.name)
	}
	s.closeWatch()
	s.ok()
	return true
}

func (s *session) closeWatch() {
	if s.Watches {
		s.tellAll(resp.Command("UNWATCH"), nil)
	}
	s.Watches, s.watch = false, nil
}
