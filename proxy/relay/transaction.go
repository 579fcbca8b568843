package relay

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// transaction buffers the commands since MULTI. They are sent together at EXEC, so they need no
// dedicated link and a failover cannot split them.
//
// If a client waits for QUEUED, a server still validates the commands, in a transaction that is then discarded.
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
	// These set the request flags mayWrite, dedicated, callsByHash and flushesScripts at EXEC.
	Unchecked, Own, CallsByHash, FlushesScripts bool
	// These set the request flags unknown and setsState.
	Unknown, SetsState bool
	// NonWrites counts the commands that lack the request flag writes.
	NonWrites int
	// Flush is the name of its last FLUSHALL or FLUSHDB.
	Flush string
}

const (
	multi     = "*1\r\n$5\r\nMULTI\r\n"
	exec      = "*1\r\n$4\r\nEXEC\r\n"
	discard   = "*1\r\n$7\r\nDISCARD\r\n"
	crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"
	badExec   = "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command"
)

func (s *session) handleMulti(c call) bool {
	switch {
	case len(c.args) != 1:
		return s.wrongArity(c)
	case s.Login.User == "" || s.MayTransact:
		s.Transaction = &transaction{Slot: anySlot, Unanswered: !s.muteReply}
	default: // test MULTI first, as a denial would let the next commands run; EXEC always ends it
		r := s.forward([]byte(multi+discard+exec), anySlot, shared|repeatable|exclusive)
		r.replies.expected, r.replies.last, r.finish = 3, 2, func(replies []byte) []byte {
			n, _ := new(resp.Replies).Next(replies)
			s.MayTransact = !resp.Failed(replies)
			s.NoDiscard = resp.Failed(replies[n:])
			if s.MayTransact {
				s.Transaction = &transaction{Slot: anySlot}
			}
			return replies[:n]
		}
	}
	return true
}

func (s *session) refuseWithoutMulti(c call) bool {
	switch {
	case c.name == "discard" && len(c.args) != 1:
		return s.wrongArity(c)
	case c.name == "exec" && !s.relay.takesExec(c):
		return s.refuse(badExec)
	}
	return s.refuse("ERR " + strings.ToUpper(c.name) + " without MULTI")
}

// handleInTransaction handles a command after MULTI.
func (s *session) handleInTransaction(c call) bool {
	t, errText := s.Transaction, ""
	switch c.name {
	case "exec", "discard":
		return s.endTransaction(c)
	case "multi":
		s.validateQueued()
		return s.refuse("ERR MULTI calls can not be nested")
	case "watch":
		s.validateQueued()
		return s.refuse("ERR WATCH inside MULTI is not allowed")
	case "auth", "hello", "monitor", "sync", "psync", "replconf", "readonly", "readwrite", "asking",
		"subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe":
		errText = "ERR Command not allowed inside a transaction"
	case "client":
		allowed := []string{"id", "getname", "info", "list", "kill", "pause", "unpause", "unblock", "help"}
		t.Own = true
		if !slices.Contains(allowed, c.sub()) {
			errText = "ERR Command not allowed inside a transaction"
		}
	case "select":
		if s.relay.Cluster && len(c.args) == 2 && (s.WrongDB || t.Selects != nil) {
			return s.queueSelect(t, c)
		}
	case "flushall", "flushdb":
		t.Flush = c.name
	case "set":
		if answeredTwice(c) {
			errText = badDigest
		}
	case "script":
		if c.sub() == "debug" {
			errText = "ERR Command not allowed inside a transaction"
		}
	}
	if why, known := s.checkScript(c); !known {
		return false
	} else if why != "" {
		errText = why
	}
	if s.relay.Cluster && s.relay.needsAllShards(c) {
		errText = "ERR redfleet proxy: this command runs on all masters of the cluster, so it cannot be used in a transaction"
	}
	if s.Reads && s.relay.isWrite(c) {
		errText = readOnly
	}
	if errText != "" {
		s.validateQueued()
		t.Failed = true
		return s.refuse(errText)
	}
	s.addToTransaction(t, c)
	return true
}

func (s *session) addToTransaction(t *transaction, c call) {
	if slot := s.relay.slotOf(c); slot != anySlot {
		if t.Slot != anySlot && t.Slot != slot || msetexCrossesSlots(c) {
			s.validateQueued()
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
	f := s.commandFlags(c)
	t.Commands = append(t.Commands, c.raw...)
	t.Count = t.Count + 1
	if f&writes == 0 {
		t.NonWrites++
	}
	t.Unchecked = t.Unchecked || f&mayWrite != 0
	t.CallsByHash = t.CallsByHash || f&callsByHash != 0
	t.FlushesScripts = t.FlushesScripts || f&flushesScripts != 0
	t.Unknown = t.Unknown || f&unknown != 0
	t.SetsState = t.SetsState || f&setsState != 0
}

// validateQueued obtains replies for unanswered queued commands and reports whether there were any. It uses
// a shared link, because DISCARD would clear the session's WATCH.
func (s *session) validateQueued() bool {
	t := s.Transaction
	if t == nil || t.Told == t.Count && !t.Unanswered {
		return false
	}
	if t.Unanswered {
		s.replyOK()
	}
	t.Unanswered = false
	if t.Told == t.Count {
		return true
	}
	unanswered, n := t.Commands[t.ToldBytes:], t.Count-t.Told
	t.Told = t.Count
	t.ToldBytes = len(t.Commands)
	if s.NoDiscard {
		s.replyLocally(bytes.Repeat([]byte(queued), n))
		return true
	}
	r := s.forward(slices.Concat([]byte(multi), unanswered, []byte(discard)), t.Slot, shared|repeatable|restoresLink)
	r.replies = replyCount{expected: n + 2, first: 1, last: n + 1}
	r.finish = func(reply []byte) []byte {
		t.Failed = t.Failed || len(reply) != n*len(queued) || bytes.Count(reply, []byte(queued)) != n
		return reply
	}
	return true
}

const queued = "+QUEUED\r\n"

// endTransaction handles EXEC and DISCARD.
func (s *session) endTransaction(c call) bool {
	t := s.Transaction
	if c.name == "discard" && len(c.args) != 1 {
		s.validateQueued()
		t.Failed = true
		return s.wrongArity(c)
	}
	valid := c.name == "discard" || s.relay.takesExec(c)
	if s.relay.Cluster {
		t.addConditions(c)
	}
	if s.watch != nil && t.Slot != anySlot && s.relay.Cluster && s.WatchSlot != t.Slot {
		t.Crosses = true
	}
	if c.name == "discard" || !valid || t.Failed || t.Crosses {
		s.validateQueued()
	}
	if s.deliver(); s.queue.head != nil && (t.Told > 0 || s.Watches || t.Selects != nil) {
		return false
	}
	s.Transaction = nil
	switch {
	case c.name == "discard":
		s.replyOK()
	case !valid:
		s.refuse(badExec)
	case t.Failed:
		s.refuse("EXECABORT Transaction discarded because of previous errors.")
	case t.Crosses:
		s.refuse(crossSlot)
	default:
		if s.sendTransaction(t, c.raw); t.Flush != "" {
			s.recordFlush(s.queue.tail, t.Flush)
		}
		return true
	}
	s.clearWatch()
	return true
}

// takesExec reports whether the servers may take the arguments of an EXEC. Valkey has conditions from 9.2.
func (r *Relay) takesExec(c call) bool {
	known, listed := r.lookupCommand(c)
	return !listed || known.Takes(len(c.args))
}

// addConditions adds the keys of EXEC's conditions, which must be in the transaction's slot. It leaves a condition that
// it does not know to the server.
func (t *transaction) addConditions(c call) {
	for rest := c.args[1:]; len(rest) > 1; {
		words := 2
		switch keyword(rest[0]) {
		case "nx", "xx":
		case "ifeq", "ifne":
			words = 3
		default:
			return
		}
		slot := fleet.SlotOf(string(rest[1]))
		t.Slot, t.Crosses = slot, t.Crosses || t.Slot != anySlot && t.Slot != slot
		rest = rest[min(words, len(rest)):]
	}
}

// sendTransaction sends a transaction, which ends with the client's own EXEC.
func (s *session) sendTransaction(t *transaction, end []byte) {
	f, slot := runsTransaction, t.Slot
	if t.NonWrites < t.Count {
		f |= writes
	}
	if t.Unchecked {
		f |= mayWrite
	}
	if t.CallsByHash {
		f |= callsByHash
	}
	if t.FlushesScripts {
		f |= flushesScripts | exclusive
	}
	if t.Unknown {
		f |= dedicated | unknown
	}
	if t.SetsState {
		f |= setsState
	}
	if s.Watches {
		f, slot = f|watched|dedicated|exclusive, s.WatchSlot
	}
	if t.Selects != nil || t.Own {
		f |= dedicated | exclusive
	}
	r := s.forward(slices.Concat([]byte(multi), t.Commands, end), slot, f)
	r.replies = replyCount{expected: t.Count + 2, first: 1 + t.Told, last: t.Count + 2}
	if t.Unanswered {
		r.replies.first = 0
	}
	if !r.is(exclusive) {
		return
	}
	r.finish = func(reply []byte) []byte {
		s.clearWatch()
		as := s.Login
		for i, result := range resp.Items(bytes.TrimLeft(reply, resp.OK+queued)) {
			if db, selects := t.Selects[i]; selects && !resp.Failed(result) {
				as.DB, r.link.key.login.DB = db, db
			}
		}
		s.setLogin(as)
		return reply
	}
}

// handleWatch handles WATCH on a dedicated link. If the link is lost, EXEC replies as if a key had changed.
func (s *session) handleWatch(c call) bool {
	slot := s.relay.slotOf(c)
	if s.Watches && slot != s.WatchSlot {
		return s.refuse(crossSlot)
	}
	r := s.forward(c.raw, slot, dedicated|exclusive|repeatable)
	r.finish = func(reply []byte) []byte {
		switch {
		case resp.Failed(reply):
		case !s.Watches:
			s.Watches, s.WatchSlot, s.watch = true, slot, r.link
		case s.watch != r.link:
			s.sendOnLinks(resp.Command("UNWATCH"), nil)
			s.watch = nil
		}
		return reply
	}
	return true
}

func (s *session) handleUnwatch(c call) bool {
	if len(c.args) != 1 {
		return s.wrongArity(c)
	}
	s.clearWatch()
	s.replyOK()
	return true
}

func (s *session) clearWatch() {
	if s.Watches {
		s.sendOnLinks(resp.Command("UNWATCH"), nil)
	}
	s.Watches, s.watch = false, nil
}
