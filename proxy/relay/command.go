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
	return keyword(c.args[1])
}

// keyword normalizes a keyword as Redis does: lower case, truncated at the first NUL.
func keyword(arg []byte) string {
	text, _, _ := strings.Cut(string(arg[:min(len(arg), maxNameLength)]), "\x00")
	return strings.ToLower(text)
}

// handler turns a command into requests. It returns false if the command must wait.
type handler func(*session, call) bool

// handlerOf returns the handler for a command that changes connection state or needs a dedicated
// link, or nil if any link will do. If inTurn is true, the command waits for all earlier replies.
func handlerOf(name []byte) (h handler, inTurn bool) {
	switch string(name) {
	case "auth":
		return (*session).handleAuth, true
	case "hello":
		return (*session).handleHello, true
	case "select":
		return (*session).handleSelect, true
	case "reset":
		return (*session).handleReset, true
	case "quit":
		return (*session).handleQuit, false
	case "client":
		return (*session).handleClient, true
	case "monitor":
		return (*session).handleMonitor, true
	case "multi":
		return (*session).handleMulti, false
	case "exec", "discard":
		return (*session).refuseWithoutMulti, false
	case "watch":
		return (*session).handleWatch, true
	case "unwatch":
		return (*session).handleUnwatch, true
	case "subscribe", "psubscribe", "ssubscribe":
		return (*session).handleSubscribe, true
	case "unsubscribe", "punsubscribe", "sunsubscribe":
		return (*session).handleUnsubscribe, true
	case "wait", "waitaof":
		return (*session).handleWait, true
	case "eval", "eval_ro", "evalsha", "evalsha_ro", "script", "function":
		return (*session).handleScript, false
	case "scan", "hscan", "sscan", "zscan":
		return (*session).handleScan, false
	case "publish", "spublish":
		return (*session).handlePublish, false
	case "flushall", "flushdb":
		return (*session).handleFlush, false
	case "sync", "psync", "replconf":
		return (*session).refuseDirectOnly, false
	case "post", "host:":
		return (*session).rejectHTTP, false
	}
	return nil, false
}

// maxNameLength exceeds the length of any command name.
const maxNameLength = 64

// handleCommand turns a command into requests. It returns false if the command must wait.
func (s *session) handleCommand(raw []byte) bool {
	r, sc := s.relay, &s.relay.scratch
	sc.args = resp.Args(sc.args[:0], raw, 1)
	sc.name = sc.name[:0]
	for _, c := range sc.args[0][:min(len(sc.args[0]), maxNameLength)] {
		if c == 0 {
			break
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		sc.name = append(sc.name, c)
	}
	h, inTurn := handlerOf(sc.name)
	s.plain = isPlain(sc.name)
	switch {
	case h != nil:
	case string(sc.name) == "set" && hasGetOption(raw):
		h, s.plain = (*session).handleSetGet, false
	case knownToBlock(string(sc.name)):
		h = (*session).forwardBlocking
	case !isKnown(string(sc.name)), r.changed[string(sc.name)]:
		h = (*session).handleByTable
	}
	s.muteReply = s.Replies != replyOn
	skips, caches := s.Replies == replySkip, s.Caching != nil && string(sc.name) != "client"
	if h == nil && s.Login.In && s.Transaction == nil && !r.Cluster && !s.Reads && !s.WrongDB && !s.subscribedInRESP2() {
		s.forward(raw, anySlot, 0) // fast path
	} else {
		sc.args = resp.Args(sc.args[:0], raw, -1)
		taken := s.checkAndHandle(call{string(sc.name), raw, sc.args}, h, inTurn)
		sc.args = emptied(sc.args)
		if cap(sc.args) > maxQueued {
			sc.args = nil
		}
		if !taken {
			return false
		}
	}
	for _, sm := range r.samples {
		sm.countCommand(s, raw)
	}
	if r.stats.Commands++; skips && s.Replies == replySkip {
		s.Replies = replyOn
	}
	if caches && s.Transaction == nil {
		s.Caching = nil
	}
	return true
}

// checkAndHandle refuses, defers or queues a command if the connection state requires it, and otherwise calls h.
func (s *session) checkAndHandle(c call, h handler, inTurn bool) bool {
	if c.name == "select" && s.relay.Cluster { // until a server accepts it
		s.WrongDB = s.selectsOtherDB(c)
	}
	switch c.name {
	case "quit", "reset", "post", "host:":
	default:
		switch {
		case !s.Login.In && c.name != "auth" && c.name != "hello":
			return s.refuse("NOAUTH Authentication required.")
		case s.Reads && s.Login.In && s.relay.route.Commands == nil:
			return s.awaitRoute()
		case s.Transaction != nil:
			return s.handleInTransaction(c)
		case s.subscribedInRESP2() && !strings.HasSuffix(c.name, "subscribe"):
			return s.handleWhileSubscribed(c)
		case s.WrongDB && !worksInAnyDB(c.name):
			return s.refuse(wrongDB)
		case s.Reads && s.relay.isWrite(c):
			return s.refuse(readOnly)
		}
	}
	if s.deliver(); inTurn && s.queue.head != nil {
		return false
	}
	if h == nil {
		h = (*session).passThrough
	}
	return h(s, c)
}

const readOnly = "READONLY You can't write against a read only replica."

// passThrough forwards a command that needs no handler. In a cluster it may split the command or send it to several
// servers.
func (s *session) passThrough(c call) bool {
	slot := anySlot
	if r := s.relay; r.Cluster {
		if h := clusterHandlerOf(c); h != nil {
			return h(s, c)
		}
		if r.route.Commands == nil {
			return s.awaitRoute()
		}
		if errText, known := s.checkScript(c); !known || errText != "" {
			return known && s.refuse(errText)
		}
		if slot = r.slotOf(c); slot == anySlot || len(r.route.Commands) == 0 {
			if p, ok := r.policyOf(c); ok {
				return s.passToMany(c, p)
			}
		}
	}
	s.forward(c.raw, slot, s.commandFlags(c))
	return true
}

// lookupCommand looks up c in the servers' command table.
func (r *Relay) lookupCommand(c call) (redis.Command, bool) { return c.lookUp(r.route.Commands) }

func (c call) lookUp(table map[string]redis.Command) (redis.Command, bool) {
	known, ok := table[c.name]
	if known.Container {
		known = table[c.name+"|"+c.sub()]
	}
	return known, ok
}

func (r *Relay) isWrite(c call) bool {
	known, _ := r.lookupCommand(c)
	return known.Writes
}

// commandFlags returns the request flags implied by the command.
func (s *session) commandFlags(c call) (f flags) {
	if known, listed := s.relay.lookupCommand(c); known.Reads {
		f = onlyReads
	} else if s.relay.Cluster && (known.Writes || !listed || mayWriteUndeclared(c.name)) {
		f = writes
	}
	if strings.HasPrefix(c.name, "eval") || strings.HasPrefix(c.name, "fcall") {
		f |= scripted
	}
	if s.Reads && (len(s.relay.route.Commands) == 0 || f&scripted != 0 && !strings.HasSuffix(c.name, "_ro")) {
		f |= mayWrite
	}
	return f | s.scriptFlags(c) | s.relay.unknownFlags(c)
}

// refuse answers the current command with an error. It returns true, so a handler can return its result.
func (s *session) refuse(text string) bool {
	s.replyLocally(resp.Error(text))
	return true
}

// wrongArity refuses a command that the proxy handles itself, and whose arguments it does not understand.
func (s *session) wrongArity(c call) bool { return s.refuse(s.relay.arityError(c)) }

// arityError returns the server's error for a wrong number of arguments, unless a newer engine takes that number.
func (r *Relay) arityError(c call) string {
	name := c.name
	if r.route.Commands[name].Container {
		name = c.fullName()
	}
	if known, _ := r.lookupCommand(c); known.Takes(len(c.args)) && c.name != "ping" { // PING counts them itself
		return fmt.Sprintf("ERR redfleet proxy: %s with these arguments is not supported; send it directly to a server",
			strings.ToUpper(strings.ReplaceAll(name, "|", " ")))
	}
	return fmt.Sprintf("ERR wrong number of arguments for '%s' command", name)
}

func (s *session) handleQuit(call) bool {
	s.validateQueued()
	s.replyOK()
	s.closing = true
	return true
}

// rejectHTTP disconnects a browser that sent HTTP. Forwarding it would make the server close the link.
func (s *session) rejectHTTP(call) bool {
	s.closing = true
	return true
}

// refuseDirectOnly refuses a command that works only on a direct connection to a server.
func (s *session) refuseDirectOnly(c call) bool {
	return s.refuse(fmt.Sprintf("ERR redfleet proxy: %s must be sent directly to a server; see redfleet status for the addresses", strings.ToUpper(c.name)))
}

func (s *session) handlePublish(c call) bool {
	s.forward(c.raw, s.relay.slotOf(c), publishes)
	return true
}
