package resp

import (
	"bytes"
	"errors"
)

// ErrReply: what a server sent is no RESP.
var ErrReply = errors.New("the server's reply is not RESP")

// Replies finds the replies and pushes in what a server sends. The zero value is at the beginning of one.
type Replies struct {
	// at is how far the reply has been read, which is beyond the input within a long string. left is how many
	// values follow.
	at, left int
}

// Next gives the length of the reply at the beginning of input. With 0 it is not whole yet, and the next call has
// to bring the same bytes and more.
func (r *Replies) Next(input []byte) (int, error) {
	if r.at == 0 && r.left == 0 {
		r.left = 1
	}
	for r.left > 0 && r.at < len(input) {
		kind := input[r.at]
		switch kind {
		case '+', '-', ':', '_', ',', '#', '(':
			end := bytes.IndexByte(input[r.at:], '\n')
			if end < 0 {
				return 0, nil
			}
			r.at, r.left = r.at+end+1, r.left-1
			continue
		}
		n, end, ok := number(input, r.at+1)
		if !ok || n > maxLength {
			return 0, ErrReply
		}
		if end == 0 {
			return 0, nil
		}
		switch kind {
		case '$', '!', '=':
			if n >= 0 {
				end += n + 2
			}
		case '*', '~':
			r.left += max(n, 0)
		case '%':
			r.left += 2 * max(n, 0)
		case '|': // attributes come before a value, and are none
			r.left += 2*max(n, 0) + 1
		case '>': // Redis 6.2 and 7.0 push in the middle of the reply to EXEC
			if r.left += max(n, 0); r.at > 0 {
				r.left++
			}
		default:
			return 0, ErrReply
		}
		r.at, r.left = end, r.left-1
	}
	if r.left > 0 || r.at > len(input) {
		return 0, nil
	}
	length := r.at
	r.at = 0
	return length, nil
}

// maxLength is beyond what any server sends, and far from an overflow.
const maxLength = 1 << 40

// Forget tells how many of the bytes that it has been given it needs no more: the next call has to bring the rest.
// That is for a reply that nobody keeps.
func (r *Replies) Forget(given int) int {
	n := max(min(r.at, given)-1, 0)
	r.at -= n
	return n
}

// Head takes the first line off a whole reply: its kind, its count or length where it has one, and what follows.
func Head(reply []byte) (kind byte, n int, rest []byte) {
	if len(reply) == 0 {
		return 0, 0, nil
	}
	n, _, _ = number(reply, 1)
	return reply[0], n, reply[bytes.IndexByte(reply, '\n')+1:]
}

// Items are the values of a whole array, set or push; nil for any other reply.
func Items(reply []byte) (items [][]byte) {
	kind, n, rest := Head(reply)
	if kind != '*' && kind != '~' && kind != '>' {
		return nil
	}
	for range n {
		length, _ := new(Replies).Next(rest)
		items, rest = append(items, rest[:length]), rest[length:]
	}
	return items
}

// Text is what a whole string, error or number says.
func Text(reply []byte) string {
	kind, n, rest := Head(reply)
	switch kind {
	case '$', '!', '=':
		return string(rest[:min(max(n, 0), len(rest))])
	case '+', '-', ':':
		return string(bytes.TrimRight(reply[1:len(reply)-len(rest)], "\r\n"))
	}
	return ""
}

// First is the text of the first value of a whole array or push, which says what a message is.
func First(reply []byte) string {
	kind, n, rest := Head(reply)
	if kind != '*' && kind != '>' || n < 1 {
		return ""
	}
	if _, length, _ := Head(rest); length > longestWord {
		return ""
	}
	return Text(rest)
}

const longestWord = 32

// Failed tells whether a reply is an error.
func Failed(reply []byte) bool { return len(reply) > 0 && (reply[0] == '-' || reply[0] == '!') }
