package relay

import (
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// limitOf returns the index and unit of a command's timeout argument, or 0 if it does not block.
func limitOf(args [][]byte) (at int, unit time.Duration) {
	switch word(args[0]) {
	case "blmpop", "bzmpop":
		return min(1, len(args)-1), time.Second
	case "wait", "waitaof":
		return len(args) - 1, time.Millisecond
	case "xread", "xreadgroup":
		if at := streamOption(args, "block"); at > 0 {
			return at + 1, time.Millisecond
		}
		return 0, 0
	}
	return len(args) - 1, time.Second
}

// streamOption returns the index of an XREAD or XREADGROUP option with a value, or 0. It stops at
// STREAMS.
func streamOption(args [][]byte, name string) int {
	for i := 1; i < len(args)-1; i++ {
		switch word(args[i]) {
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

// block sends a blocking command. Nothing may follow it on its link: a demoted master unblocks the
// command and closes the connection, which would leave later commands in doubt.
func (s *session) block(c call) bool {
	if at, _ := limitOf(c.args); at == 0 {
		return s.pass(c)
	}
	if s.deliver(); s.head != nil {
		return false
	}
	s.forward(c.raw, s.relay.slotOf(c), blocking(c.raw)).began = s.relay.now
	return true
}

// blocking returns the flags of a blocking command. XREAD consumes nothing, but misses entries
// added before it arrives.
func blocking(command []byte) flags {
	if word(resp.Args(nil, command, 1)[0]) == "xread" {
		return own | alone | blocks | harmless | listens
	}
	return own | alone | blocks
}

// shorten subtracts the time already waited from a blocking command's timeout.
func (s *session) shorten(r *request) {
	const shortest = 10 * time.Millisecond // some versions treat less as no timeout
	waited := s.relay.now.Sub(r.began)
	if waited < 5*shortest {
		return
	}
	args := resp.Args(nil, r.raw, -1)
	at, unit := limitOf(args)
	limit, err := strconv.ParseFloat(string(args[at]), 64)
	if err != nil || !(limit > 0 && limit < 1e9) || unit == time.Millisecond && strings.ContainsAny(string(args[at]), ".eE") {
		return
	}
	left := max(time.Duration(limit*float64(unit))-waited, shortest).Truncate(time.Millisecond)
	args[at] = strconv.AppendFloat(nil, float64(left)/float64(unit), 'f', -1, 64)
	s.rewrite(r, resp.Command(args...))
	r.began = s.relay.now
}
