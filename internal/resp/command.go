// Package resp reads and writes the protocol of Redis, in its versions 2 and 3, for who passes it on: it finds
// where a command or a reply ends without taking it apart, and goes on where it stopped when more has come.
// It is pure.
package resp

import (
	"bytes"
	"fmt"
	"math"

	"github.com/redfleet/redfleet/internal/fleet"
)

// What Redis itself takes (networking.c): of one line, and of a client that has not logged in.
const (
	longestLine  = 64 << 10
	strangerArgs = 10
	// StrangerLength is that of one argument.
	StrangerLength = 16 << 10
)

// ProtocolError is input that is no command, in the words of Redis. The connection ends with it.
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// Commands finds the commands in what a client sends. The zero value is at the beginning of one.
type Commands struct {
	// at is how far the command has been read, and left how many of its arguments follow.
	at, left int
}

// Next gives the command at the beginning of input as an array of bulk strings, and how many bytes it took there.
// With used 0 it is not whole yet, and the next call has to bring the same bytes and more. A nil command is an
// empty one, which gets no reply. No argument is longer than most, and a stranger has Redis's lower limits.
func (c *Commands) Next(input []byte, most int, stranger bool) (command []byte, used int, err error) {
	if len(input) == 0 {
		return nil, 0, nil
	}
	if input[0] != '*' {
		return c.inline(input)
	}
	if c.at == 0 {
		count, end, ok := number(input, 1)
		switch {
		case !ok || count > math.MaxInt32:
			return nil, 0, ProtocolError("invalid multibulk length")
		case end == 0 || count <= 0:
			return nil, end, nil
		case stranger && count > strangerArgs:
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
		length, end, ok := number(input, c.at+1)
		switch {
		case !ok || length < 0 || length > most:
			return nil, 0, ProtocolError("invalid bulk length")
		case stranger && length > StrangerLength:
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

// inline reads a command as people type it.
func (c *Commands) inline(input []byte) (command []byte, used int, err error) {
	end := bytes.IndexByte(input[c.at:], '\n')
	if end < 0 {
		if c.at = len(input); c.at > longestLine {
			return nil, 0, ProtocolError("too big inline request")
		}
		return nil, 0, nil
	}
	used, c.at = c.at+end+1, 0
	words, err := fleet.Words(string(input[:used]))
	switch {
	case err != nil:
		return nil, 0, ProtocolError("unbalanced quotes in request")
	case len(words) == 0:
		return nil, used, nil
	}
	return Command(words...), used, nil
}

// number reads a count or a length and its line end, as strictly as Redis does: a server ends the connection
// upon any other spelling, and that connection is many clients'. end is 0 where the line is not whole.
func number(b []byte, at int) (n, end int, ok bool) {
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

// Args appends the first arguments of a command that Next gave, at most so many; all where that is below 0.
// They are parts of the command.
func Args(to [][]byte, command []byte, most int) [][]byte {
	count, at, _ := number(command, 1)
	if most >= 0 {
		count = min(count, most)
	}
	for range count {
		length, from, _ := number(command, at+1)
		to, at = append(to, command[from:from+length:from+length]), from+length+2
	}
	return to
}
