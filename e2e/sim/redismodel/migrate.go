package redismodel

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const restoreAsking = "RESTORE-ASKING"

// migration is a MIGRATE in progress. It blocks the server until it completes.
type migration struct {
	to            fleet.Addr
	timeout       time.Duration
	auth, keys    []string
	copy, replace bool

	s       *server
	client  *session
	link    *conn
	replies []value
}

func migrationOf(args []string) *migration {
	m := &migration{to: fleet.Addr{Host: args[1], Port: atoi(args[2])}, keys: args[3:4], timeout: cmp.Or(time.Duration(atoi(args[5]))*time.Millisecond, time.Second)}
	for rest := args[6:]; len(rest) > 0; {
		used := 1
		switch strings.ToUpper(rest[0]) {
		case "COPY":
			m.copy = true
		case "REPLACE":
			m.replace = true
		case "AUTH":
			used = min(2, len(rest))
			m.auth = rest[1:used]
		case "AUTH2":
			used = min(3, len(rest))
			m.auth = rest[1:used]
		case "KEYS":
			m.keys, used = rest[1:], len(rest)
		}
		rest = rest[used:]
	}
	return m
}

// migrate sends keys to another cluster instance and deletes those that the target acknowledges.
func (s *server) migrate(client *session, args []string) (value, bool) {
	m := migrationOf(args)
	m.keys = slices.DeleteFunc(slices.Clone(m.keys), func(key string) bool { _, found := s.data[key]; return !found })
	if len(m.keys) == 0 {
		return status("NOKEY"), true
	}
	m.s, m.client, m.link = s, client, s.p.dial(m.to, s.yes("tls-cluster"))
	m.link.state, s.p.awaits = m, m.link
	if m.auth != nil {
		m.link.send(append([]string{"AUTH"}, m.auth...))
	}
	for _, key := range m.keys {
		restore := []string{restoreAsking, key, "0", s.data[key]}
		if m.replace {
			restore = append(restore, "REPLACE")
		}
		m.link.send(restore)
	}
	s.p.w.after(m.timeout, func() { m.link.do(m.end) })
	return value{}, false
}

func (m *migration) received(v value) {
	if m.replies = append(m.replies, v); len(m.replies) == len(m.keys)+min(1, len(m.auth)) {
		m.end()
	}
}

func (m *migration) end() {
	s := m.s
	if s.p.awaits != m.link {
		return
	}
	answers, reply, moved := m.replies[min(len(m.replies), min(1, len(m.auth))):], ok(), []string{"DEL"}
	if len(answers) < len(m.keys) {
		reply = fail("IOERR error or timeout reading to target instance")
	}
	for i, v := range answers {
		if v.kind != failure && !m.copy {
			moved = append(moved, m.keys[i])
		}
	}
	if i := slices.IndexFunc(m.replies, func(v value) bool { return v.kind == failure }); i >= 0 {
		reply = fail("ERR Target instance replied with error: " + m.replies[i].text)
	}
	if len(moved) > 1 {
		s.plain(m.client, "DEL", moved)
	}
	m.link.close()
	m.client.wrote = s.offset
	m.client.reply(reply)
	s.p.awaits = nil
	s.p.w.after(0, s.p.resume)
}

// restore stores a key sent by MIGRATE.
func (s *server) restore(args []string) (value, int64) {
	if _, found := s.data[args[1]]; found && !slices.Contains(args[4:], "REPLACE") {
		return fail("BUSYKEY Target key name already exists."), 0
	}
	s.data[args[1]] = args[3]
	return ok(), 1
}
