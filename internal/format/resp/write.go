package resp

import (
	"strconv"
	"strings"
)

// OK is the encoded success reply.
const OK = "+OK\r\n"

// Command encodes a command.
func Command[T string | []byte](args ...T) []byte {
	b := AppendHead(nil, '*', len(args))
	for _, arg := range args {
		b = AppendBulk(b, arg)
	}
	return b
}

// AppendHead appends an integer (':') or the header of an array ('*'), map ('%') or push ('>').
func AppendHead(b []byte, kind byte, n int) []byte {
	return append(strconv.AppendInt(append(b, kind), int64(n), 10), '\r', '\n')
}

// AppendBulk appends a bulk string.
func AppendBulk[T string | []byte](b []byte, s T) []byte {
	return append(append(AppendHead(b, '$', len(s)), s...), '\r', '\n')
}

// Error encodes an error reply, replacing line breaks. text starts with the error code.
func Error(text string) []byte {
	return []byte("-" + strings.NewReplacer("\r", " ", "\n", " ").Replace(text) + "\r\n")
}

// Version is a protocol version.
type Version int

// Protocol versions.
const (
	V2 Version = 2
	V3 Version = 3
)

// Null returns a null string ('$') or array ('*').
func (v Version) Null(kind byte) []byte {
	if v == V3 {
		return []byte("_\r\n")
	}
	return AppendHead(nil, kind, -1)
}

// Push appends the header of a message with n values.
func (v Version) Push(b []byte, n int) []byte {
	if v == V3 {
		return AppendHead(b, '>', n)
	}
	return AppendHead(b, '*', n)
}

// Map appends the header of a map.
func (v Version) Map(b []byte, pairs int) []byte {
	if v == V3 {
		return AppendHead(b, '%', pairs)
	}
	return AppendHead(b, '*', 2*pairs)
}
