package relay

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// separator keeps the replies of a shared link's sessions apart. Replies are matched to requests by their order, so if
// an engine answered a command twice or not at all, each later client would get another client's reply (hazard E13).
//
// After a session has sent a command that is not plain, the relay therefore sends HELLO before anything from another
// session. All replies up to HELLO's belong to the first session. HELLO needs no permission, and also works while a
// server is loading, busy or unable to save.
type separator struct {
	// id is the part of the link's reply to HELLO with its protocol and client ID, or nil if the server has no HELLO.
	// Live settings can change the other fields, and their number.
	id []byte
	// after is the session whose commands need a separator before those of any other.
	after *session
	// pending lists that session for each separator that has not been answered.
	pending []*session
	// probes counts the calls of probeSeparator for the oldest pending separator. droppedAt is when the first extra
	// reply since the last one arrived, or zero.
	probes    int
	droppedAt time.Time
}

// A separator that has not followed an extra reply within separatorTimeout is probed. Once maxProbes have each brought
// only further extra replies, it is lost. One is not enough, because the session's last command may have been paused.
const separatorTimeout, maxProbes = time.Second, 2

const hello = "*1\r\n$5\r\nHELLO\r\n"

// isPlain reports whether a command is so common that a separator would cost too much, and so simple that it needs
// none: it has no options that change its reply. SET is plain without its option GET.
func isPlain(name []byte) bool {
	switch string(name) {
	case "append", "decr", "decrby", "del", "echo", "exists", "expire", "expireat", "get", "getbit", "getdel",
		"getrange", "hdel", "hexists", "hget", "hgetall", "hincrby", "hkeys", "hlen", "hmget", "hmset", "hset", "hsetnx",
		"hvals", "incr", "incrby", "lindex", "llen", "lpop", "lpush", "lrange", "lrem", "ltrim", "mget", "mset",
		"persist", "pexpire", "pexpireat", "pfadd", "ping", "psetex", "pttl", "publish", "rpop", "rpoplpush", "rpush",
		"sadd", "scard", "set", "setbit", "setex", "setnx", "sismember", "smembers", "spublish", "srem", "strlen", "ttl",
		"type", "unlink", "xack", "xlen", "zcard", "zcount", "zincrby", "zrem", "zscore":
		return true
	}
	return false
}

// hasGetOption reports whether one of the words after the key and value of SET is GET.
func hasGetOption(raw []byte) bool {
	if _, words, _ := resp.Head(raw); words <= 3 {
		return false
	}
	var args [8][]byte
	return slices.ContainsFunc(resp.Args(args[:0], raw, -1)[3:], func(arg []byte) bool { return keyword(arg) == "get" })
}

// answeredTwice reports whether a SET has both GET and a digest of the wrong length. Redis 8.8 answers it with the old
// value, as if it had written, and then with an error.
func answeredTwice(c call) bool {
	for i := 3; i < len(c.args)-1; i++ {
		switch keyword(c.args[i]) {
		case "ifeq", "ifne":
			i++
		case "ifdeq", "ifdne":
			if len(c.args[i+1]) != 16 && hasGetOption(c.raw) {
				return true
			}
		}
	}
	return false
}

func (s *session) handleSetGet(c call) bool {
	if answeredTwice(c) {
		return s.refuse(badDigest)
	}
	return s.passThrough(c)
}

const badDigest = "ERR redfleet proxy: the digest after IFDEQ or IFDNE must be exactly 16 hexadecimal characters"

// learnSeparator records the reply to HELLO, as the last step of a shared link's handshake.
func (l *link) learnSeparator() {
	l.sendInternal([]byte(hello)).finish = func(reply []byte) []byte {
		if before, id, found := bytes.Cut(reply, []byte(helloID)); found {
			start := bytes.LastIndex(before, []byte("$5\r\nproto\r\n")) // the ID alone could be a client's data
			if start < 0 {
				start = len(before)
			}
			l.separator.id = bytes.Clone(reply[start : len(before)+len(helloID)+bytes.IndexByte(id, '\r')+1])
		}
		return nil
	}
}

// separate sends a separator if one is needed before r.
func (l *link) separate(r *request) {
	sep := &l.separator
	if after := sep.after; after != nil && after != r.session {
		sep.after, sep.pending = nil, append(sep.pending, after)
		l.sendInternal([]byte(hello)).flags = separates
	}
	if r.is(needsSeparator) && sep.id != nil {
		sep.after = r.session
	}
}

// misplaced reports whether a reply is not the one to r, the oldest request, while a separator is pending. It drops an
// extra reply, and closes the link if one is missing or incomplete, or if the separator does not arrive.
func (l *link) misplaced(r *request, reply []byte) bool {
	sep := &l.separator
	at := bytes.Index(reply, sep.id)
	switch isHello := at >= 0 && startsElement(reply, at); {
	case isHello && r.is(separates):
		sep.pending[0], sep.pending = nil, sep.pending[1:]
		sep.probes, sep.droppedAt = 0, time.Time{}
		return false
	case isHello && r.is(greets), at < 0 && !r.is(separates):
		return false
	case at >= 0:
		l.fail(errors.New("the server left out all or part of a reply"))
	case sep.probes >= maxProbes:
		l.fail(errors.New("the server keeps sending other replies in place of the one to HELLO"))
	default:
		s := sep.pending[0] // its own later replies may have been shifted
		s.closing, s.in.data = true, nil
		s.markDirty()
		if sep.droppedAt.IsZero() {
			sep.droppedAt = l.relay.now
		}
	}
	if l.relay.closedLog.allow(l.relay.now) {
		l.relay.Log.Warnf("%s did not answer a command exactly once, which is a bug in the engine; "+
			"the affected clients were disconnected or got INDOUBT", l.server.addr)
	}
	return true
}

// startsElement reports whether an element of an array or map, and not of a nested one, starts at this offset.
func startsElement(reply []byte, offset int) bool {
	kind, _, rest := resp.Head(reply)
	if kind != '*' && kind != '%' {
		return false
	}
	for n := 1; n > 0 && len(rest) > len(reply)-offset; rest = rest[n:] {
		n, _ = new(resp.Replies).Next(rest)
	}
	return len(rest) == len(reply)-offset
}

// overdue reports whether a separator has not followed an extra reply in time.
func (sep *separator) overdue(now time.Time) bool {
	return !sep.droppedAt.IsZero() && now.Sub(sep.droppedAt) >= separatorTimeout
}

// probeSeparator makes the server send another reply, even if all clients are waiting. A server that is busy or paused
// sends none, so its commands keep waiting.
func (l *link) probeSeparator() {
	l.separator.probes++
	l.separator.droppedAt = time.Time{}
	l.sendInternal([]byte(hello)).flags = greets
}
