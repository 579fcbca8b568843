package relay

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
)

// call is a parsed command. Its slices are valid until the next command is read.
type call struct {
	name string
	raw  []byte
	args [][]byte
}

// sub returns the subcommand in lower case.
func (c call) sub() string {
	if len(c.args) < 2 {
		return ""
	}
	return word(c.args[1])
}

// word normalizes a keyword as Redis does: lower case, truncated at the first NUL.
func word(arg []byte) string {
	text, _, _ := strings.Cut(string(arg[:min(len(arg), longestName)]), "\x00")
	return strings.ToLower(text)
}

// handler turns a command into requests. It returns false if the command must wait.
type handler func(*session, call) bool

// handlerOf returns the handler for a command that changes connection state or needs a dedicated
// link, or nil if any link will do. If inTurn is true, the command waits for all earlier replies.
func handlerOf(name []byte) (h handler, inTurn bool) {
	switch string(name) {
	case "auth":
		return (*session).auth, true
	case "hello":
		return (*session).hello, true
	case "select":
		return (*session).choose, true
	case "reset":
		return (*session).reset, true
	case "quit":
		return (*session).leave, false
	case "client":
		return (*session).client, true
	case "monitor":
		return (*session).monitor, true
	case "multi":
		return (*session).multi, false
	case "exec", "discard":
		return (*session).withoutMulti, false
	case "watch":
		return (*session).watchKeys, true
	case "unwatch":
		return (*session).unwatch, true
	case "subscribe", "psubscribe", "ssubscribe":
		return (*session).subscribe, true
	case "unsubscribe", "punsubscribe", "sunsubscribe":
		return (*session).unsubscribe, true
	case "blpop", "brpop", "brpoplpush", "blmove", "blmpop", "bzpopmin", "bzpopmax", "bzmpop", "xread", "xreadgroup":
		return (*session).block, false
	case "wait", "waitaof":
		return (*session).confirm, true
	case "eval", "eval_ro", "evalsha", "evalsha_ro", "script", "function":
		return (*session).script, false
	case "scan", "hscan", "sscan", "zscan":
		return (*session).iterate, false
	case "publish", "spublish":
		return (*session).publish, false
	case "sync", "psync", "replconf":
		return (*session).replicate, false
	case "post", "host:":
		return (*session).dismiss, false
	}
	return nil, false
}

// longestName exceeds the length of any command name.
const longestName = 64

// interpret turns a command into requests. It returns false if the command must wait.
func (s *session) interpret(raw []byte) bool {
	r := s.relay
	r.args = resp.Args(r.args[:0], raw, 1)
	r.name = r.name[:0]
	for _, c := range r.args[0][:min(len(r.args[0]), longestName)] {
		if c == 0 {
			break
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		r.name = append(r.name, c)
	}
	h, inTurn := handlerOf(r.name)
	s.mutes = s.Replies != replyOn
	skips, caches := s.Replies == replySkip, s.Caching != nil && string(r.name) != "client"
	if h == nil && s.Login.In && s.Transaction == nil && !r.Cluster && !s.Reads && !s.listensOnly() {
		s.forward(raw, anySlot, 0) // fast path
	} else {
		r.args = resp.Args(r.args[:0], raw, -1)
		taken := s.consider(call{string(r.name), raw, r.args}, h, inTurn)
		if r.args = emptied(r.args); cap(r.args) > mostQueued {
			r.args = nil
		}
		if !taken {
			return false
		}
	}
	if r.stats.Commands++; skips && s.Replies == replySkip {
		s.Replies = replyOn
	}
	if caches && s.Transaction == nil {
		s.Caching = nil
	}
	return true
}

// consider dispatches a command according to the connection state.
func (s *session) consider(c call, h handler, inTurn bool) bool {
	switch c.name {
	case "quit", "reset", "post", "host:":
	default:
		switch {
		case !s.Login.In && c.name != "auth" && c.name != "hello":
			return s.refuse("NOAUTH Authentication required.")
		case s.Reads && s.Login.In && s.relay.route.Commands == nil:
			return s.awaitRoute()
		case s.Transaction != nil:
			return s.transact(c)
		case s.listensOnly() && !strings.HasSuffix(c.name, "subscribe"):
			return s.whileListening(c)
		case s.Reads && s.relay.writes(c):
			return s.refuse(readOnly)
		}
	}
	if s.deliver(); inTurn && s.head != nil {
		return false
	}
	if h == nil {
		h = (*session).pass
	}
	return h(s, c)
}

const readOnly = "READONLY You can't write against a read only replica."

// pass forwards a command unchanged.
func (s *session) pass(c call) bool {
	slot := anySlot
	if r := s.relay; r.Cluster {
		if h := clusterHandlerOf(c); h != nil {
			return h(s, c)
		}
		if r.route.Commands == nil {
			return s.awaitRoute()
		}
		if slot = r.slotOf(c); slot == anySlot || len(r.route.Commands) == 0 {
			if p, ok := r.policyOf(c); ok {
				return s.passToMany(c, p)
			}
		}
	}
	s.forward(c.raw, slot, s.nature(c))
	return true
}

// known looks up c in the servers' command table.
func (r *Relay) known(c call) (redis.Command, bool) {
	known, ok := r.route.Commands[c.name]
	if known.Container {
		known = r.route.Commands[c.name+"|"+c.sub()]
	}
	return known, ok
}

func (r *Relay) writes(c call) bool {
	known, _ := r.known(c)
	return known.Writes
}

// nature returns the request flags implied by the command.
func (s *session) nature(c call) (f flags) {
	if known, _ := s.relay.known(c); known.Reads {
		f = onlyReads
	}
	if strings.HasPrefix(c.name, "eval") || strings.HasPrefix(c.name, "fcall") {
		f |= scripted
	}
	if s.Reads && (len(s.relay.route.Commands) == 0 || f&scripted != 0 && !strings.HasSuffix(c.name, "_ro")) {
		f |= unchecked
	}
	return f | s.scriptFlags(c)
}

func (s *session) refuse(text string) bool {
	s.answer(resp.Error(text))
	return true
}

func (s *session) wrongArity(name string) bool {
	return s.refuse(fmt.Sprintf("ERR wrong number of arguments for '%s' command", name))
}

func (s *session) leave(call) bool {
	s.probe()
	s.ok()
	s.closing = true
	return true
}

// dismiss disconnects a browser that sent HTTP. Forwarding it would make the server close the link.
func (s *session) dismiss(call) bool {
	s.closing = true
	return true
}

func (s *session) replicate(c call) bool {
	return s.refuse(fmt.Sprintf("ERR redfleet proxy: %s must be sent directly to a server; see redfleet status for the addresses", strings.ToUpper(c.name)))
}

func (s *session) publish(c call) bool {
	s.forward(c.raw, s.relay.slotOf(c), publishes)
	return true
}
