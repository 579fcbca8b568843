package relay

import (
	"bytes"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// timeoutArg returns the index and unit of a command's timeout argument, or 0 if it has none or is unknown.
func timeoutArg(args [][]byte) (at int, unit time.Duration) {
	switch keyword(args[0]) {
	case "blpop", "brpop", "brpoplpush", "blmove", "bzpopmin", "bzpopmax":
		return len(args) - 1, time.Second
	case "blmovem":
		return min(5, len(args)-1), time.Second
	case "blmpop", "bzmpop":
		return min(1, len(args)-1), time.Second
	case "wait", "waitaof":
		return len(args) - 1, time.Millisecond
	case "xread", "xreadgroup":
		if at := streamOption(args, "block"); at > 0 {
			return at + 1, time.Millisecond
		}
	}
	return 0, 0
}

// streamOption returns the index of an XREAD or XREADGROUP option with a value, or 0. It stops at STREAMS.
func streamOption(args [][]byte, name string) int {
	for i := 1; i < len(args)-1; i++ {
		switch keyword(args[i]) {
		case name:
			return i
		case "streams":
			return 0
		case "group":
			i += 2
		}
	}
	return 0
}

// forwardBlocking sends a blocking command. Nothing may follow it on its link: a demoted master unblocks the
// command and closes the connection, which would leave later commands in doubt.
func (s *session) forwardBlocking(c call) bool {
	if at, _ := timeoutArg(c.args); at == 0 && knownToBlock(c.name) {
		return s.passThrough(c)
	}
	if s.deliver(); s.queue.head != nil {
		return false
	}
	entry, _ := s.relay.lookupCommand(c)
	f := blockingFlags(c.raw, !entry.BlocksInModule) | s.relay.unknownFlags(c)
	s.forward(c.raw, s.relay.slotOf(c), f).blockedAt = s.relay.now
	return true
}

// blockingFlags returns the flags of a blocking command. XREAD consumes nothing, but misses entries
// added before it arrives. inEngine matters only for a command that is not knownToBlock.
func blockingFlags(command []byte, inEngine bool) flags {
	name := keyword(resp.Args(nil, command, 1)[0])
	if name == "xread" {
		return dedicated | exclusive | blocks | repeatable | listens
	}
	if !inEngine && !knownToBlock(name) {
		return dedicated | exclusive | blocks | blocksInModule | writes
	}
	return dedicated | exclusive | blocks | writes
}

// knownToBlock reports whether a command can wait for data even if no command table says so. Redis 6.2 lacks the flag.
func knownToBlock(name string) bool {
	switch name {
	case "blpop", "brpop", "brpoplpush", "blmove", "blmpop", "bzpopmin", "bzpopmax", "bzmpop", "xread", "xreadgroup":
		return true
	}
	return false
}

// shortenTimeout subtracts the time already waited from a blocking command's timeout.
func (s *session) shortenTimeout(r *request) {
	const shortest = 10 * time.Millisecond // some versions treat less as no timeout
	waited := s.relay.now.Sub(r.blockedAt)
	if waited < 5*shortest || r.is(blocksInModule) {
		return
	}
	args := resp.Args(nil, r.raw, -1)
	at, unit := timeoutArg(args)
	limit, err := strconv.ParseFloat(string(args[at]), 64)
	finite := err == nil && limit > 0 && limit < 1e9
	needsInteger := unit == time.Millisecond
	if at == 0 || !finite || needsInteger && strings.ContainsAny(string(args[at]), ".eE") {
		return
	}
	left := max(time.Duration(limit*float64(unit))-waited, shortest).Truncate(time.Millisecond)
	args[at] = strconv.AppendFloat(nil, float64(left)/float64(unit), 'f', -1, 64)
	s.rewrite(r, resp.Command(args...))
	r.blockedAt = s.relay.now
}

// cancellation is the progress of cancelling a blocked command. Closing the link instead could lose
// an element that the server has just popped.
type cancellation uint8

const (
	notCancelled cancellation = iota
	cancelling
	// uncancellable means the server rejected CLIENT UNBLOCK.
	uncancellable
)

// requestID requests the ID of the link. Unlike CLIENT ID, HELLO needs no permission.
func (l *link) requestID() {
	if l.ID != 0 {
		return
	}
	l.sendInternal(resp.Command("HELLO")).finish = func(reply []byte) []byte {
		_, rest, _ := bytes.Cut(reply, []byte(helloID))
		digits, _, _ := bytes.Cut(rest, []byte("\r"))
		l.ID, _ = strconv.Atoi(string(digits))
		return nil
	}
}

// cancelBlocked unblocks the link's blocked command so that it can be resent on another link. It
// reports whether cancellation is in progress; callers poll until it returns false.
func (l *link) cancelBlocked() bool {
	internal, ok := l.relay.internalLogin()
	if r := l.head; r == nil || !r.is(blocks) || r.is(waitsForReplicas|blocksInModule) || !ok || l.ID == 0 || l.cancel == uncancellable {
		return false
	}
	via := l.relay.sharedLink(linkKey{server: l.server, login: internal, reads: l.key.reads, secure: l.relay.tls.secure})
	if l.cancel == cancelling || via == nil || !via.ready {
		return true
	}
	l.cancel = cancelling
	via.sendInternal(resp.Command("CLIENT", "UNBLOCK", strconv.Itoa(l.ID), "ERROR")).finish = func(reply []byte) []byte {
		if resp.Failed(reply) {
			l.cancel = uncancellable
		} else if string(reply) == ":0\r\n" { // not blocked yet, or already answered
			l.cancel = notCancelled
		}
		return nil
	}
	return true
}
