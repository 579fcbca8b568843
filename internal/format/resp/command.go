package resp

import (
	"bytes"
	"fmt"
	"math"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Redis's limits for inline commands and unauthenticated clients (networking.c).
const (
	maxLineLength     = 64 << 10
	maxArgsBeforeAuth = 10
	// MaxLengthBeforeAuth limits an argument before authentication.
	MaxLengthBeforeAuth = 16 << 10
)

// ProtocolError describes malformed input as Redis does. It is fatal to the connection.
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// Commands splits client input into commands. The zero value is ready to use.
type Commands struct {
	// at is the parse offset, and left the number of remaining arguments.
	at, left int
}

// Next returns the first command in input as an array of bulk strings, and the bytes consumed. If
// used is 0, call again with more input appended. An empty command is nil and gets no reply. limit
// limits an argument's length, and stranger applies the limits for unauthenticated clients.
func (c *Commands) Next(input []byte, limit int, stranger bool) (command []byte, used int, err error) {
	if len(input) == 0 {
		return nil, 0, nil
	}
	if input[0] != '*' {
		return c.inline(input)
	}
	if c.at == 0 {
		count, end, ok := parseLength(input, 1)
		switch {
		case !ok || count > math.MaxInt32:
			return nil, 0, ProtocolError("invalid multibulk length")
		case end == 0 || count <= 0:
			return nil, end, nil
		case stranger && count > maxArgsBeforeAuth:
			return nil, 0, ProtocolError("unauthenticated multibulk length")
		}
		c.at, c.left = end, count
	}
	for ; c.left > 0; c.left-- {
		if c.at >= len(input) {
			return nil, 0, nil
		}
		if input[c.at] != '$' {
			return nil, 0, ProtocolError(fmt.Sprintf("expected '$', got '%c'", max(' ', input[c.at])))
		}
		length, end, ok := parseLength(input, c.at+1)
		switch {
		case !ok || length < 0 || length > limit:
			return nil, 0, ProtocolError("invalid bulk length")
		case stranger && length > MaxLengthBeforeAuth:
			return nil, 0, ProtocolError("unauthenticated bulk length")
		case end == 0 || end+length+2 > len(input):
			return nil, 0, nil
		case input[end+length] != '\r' || input[end+length+1] != '\n':
			return nil, 0, ProtocolError("invalid CRLF in request")
		}
		c.at = end + length + 2
	}
	used, c.at = c.at, 0
	return input[:used], used, nil
}

// inline parses an inline command.
func (c *Commands) inline(input []byte) (command []byte, used int, err error) {
	end := bytes.IndexByte(input[c.at:], '\n')
	if end < 0 {
		c.at = len(input)
		if c.at > maxLineLength {
			return nil, 0, ProtocolError("too big inline request")
		}
		return nil, 0, nil
	}
	used, c.at = c.at+end+1, 0
	words, err := fleet.SplitArgs(string(input[:used]))
	switch {
	case err != nil:
		return nil, 0, ProtocolError("unbalanced quotes in request")
	case len(words) == 0:
		return nil, used, nil
	}
	return Command(words...), used, nil
}

// parseLength parses a length and its CRLF as strictly as Redis, which would otherwise close a shared
// connection. end is 0 if the line is incomplete.
func parseLength(b []byte, at int) (n, end int, ok bool) {
	first, sign := at, 1
	if at < len(b) && b[at] == '-' {
		first, sign = at+1, -1
	}
	for i := first; i < len(b); i++ {
		switch c := b[i]; {
		case c == '\r' && i > first:
			if i+1 == len(b) {
				return 0, 0, true
			}
			return sign * n, i + 2, b[i+1] == '\n' && (n > 0 || sign > 0)
		case c < '0' || c > '9', i > first && n == 0, n > (math.MaxInt-9)/10:
			return 0, 0, false
		default:
			n = n*10 + int(c-'0')
		}
	}
	return 0, 0, true
}

// Args appends up to limit arguments of a command from Next, or all if limit is negative. They alias
// command.
func Args(to [][]byte, command []byte, limit int) [][]byte {
	count, at, _ := parseLength(command, 1)
	if limit >= 0 {
		count = min(count, limit)
	}
	for range count {
		length, from, _ := parseLength(command, at+1)
		to, at = append(to, command[from:from+length:from+length]), from+length+2
	}
	return to
}
