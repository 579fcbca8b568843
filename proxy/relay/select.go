package relay

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// Many libraries ignore the reply to SELECT. If it fails where a single server would have accepted it, their next
// commands, FLUSHDB among them, would run in another database. Such a session is therefore marked with WrongDB, and can
// use no data until a SELECT succeeds. Closing it would not do, because a library may reconnect without its SELECT.

const wrongDB = "ERR redfleet proxy: the last SELECT on this connection failed, so this command would run in another " +
	"database; select one that exists (a cluster normally has only database 0)"

// worksInAnyDB reports whether a command has the same effect in every database.
func worksInAnyDB(name string) bool {
	switch name {
	case "select", "auth", "hello", "ping", "echo", "time", "info", "role", "client", "cluster", "command", "config",
		"readonly", "readwrite", "publish", "spublish", "pubsub", "subscribe", "psubscribe", "ssubscribe",
		"unsubscribe", "punsubscribe", "sunsubscribe":
		return true
	}
	return false
}

// selectsOtherDB reports whether a SELECT asks for anything but the session's database.
func (s *session) selectsOtherDB(c call) bool {
	return len(c.args) != 2 || string(c.args[1]) != strconv.Itoa(s.Login.DB)
}

func (s *session) handleSelect(c call) bool {
	if len(c.args) != 2 {
		return s.wrongArity(c)
	}
	s.trySelect(c, func(db int, reply []byte) []byte {
		if !resp.Failed(reply) {
			s.Login.DB = db
		}
		return reply
	})
	return true
}

// queueSelect adds a SELECT to a transaction on a cluster, once a server has accepted it on its own. A server would
// refuse it only during EXEC, and then run the remaining commands.
func (s *session) queueSelect(t *transaction, c call) bool {
	s.validateQueued()
	raw := bytes.Clone(c.raw)
	s.trySelect(c, func(_ int, reply []byte) []byte {
		if resp.Failed(reply) {
			t.Failed = true
			return reply
		}
		s.addToTransaction(t, call{c.name, raw, resp.Args(nil, raw, -1)})
		t.Told, t.ToldBytes = t.Count, len(t.Commands)
		return []byte(queued)
	})
	return true
}

// trySelect validates SELECT on a server, and leaves all links in the database that the session has after finish. A
// named user may lack permission to switch back, so it uses a dedicated link.
func (s *session) trySelect(c call, finish func(db int, reply []byte) []byte) {
	db, _ := strconv.Atoi(string(c.args[1]))
	other := s.selectsOtherDB(c)
	var r *request
	if s.Login.User == "" {
		restore := resp.Command("SELECT", strconv.Itoa(s.Login.DB))
		r = s.forward(slices.Concat(c.raw, restore), anySlot, repeatable|exclusive|restoresLink)
		r.replies.expected = 2
	} else {
		r = s.forward(c.raw, anySlot, repeatable|exclusive|dedicated)
	}
	r.finish = func(reply []byte) []byte {
		if resp.Failed(reply) {
			unanswered := r.replies.received == 0
			s.WrongDB = other && (s.WrongDB || unanswered)
			return finish(db, reply)
		}
		s.WrongDB = false
		if r.is(dedicated) {
			r.link.key.login.DB = db
		}
		reply = finish(db, reply)
		s.setLogin(s.Login)
		return reply
	}
}
