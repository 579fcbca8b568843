package resp

import (
	"strconv"
	"strings"
)

// OK is the reply that says so.
const OK = "+OK\r\n"

// Command writes a command.
func Command[T string | []byte](args ...T) []byte {
	b := AppendHead(nil, '*', len(args))
	for _, arg := range args {
		b = AppendBulk(b, arg)
	}
	return b
}

// AppendHead adds a number (':'), or the first line of an array ('*'), a map ('%') or a push ('>').
func AppendHead(b []byte, kind byte, n int) []byte {
	return append(strconv.AppendInt(append(b, kind), int64(n), 10), '\r', '\n')
}

// AppendBulk adds a string of any bytes.
func AppendBulk[T string | []byte](b []byte, s T) []byte {
	return append(append(AppendHead(b, '$', len(s)), s...), '\r', '\n')
}

// Error writes an error, whose text begins with its code. It is one line, whatever the text has.
func Error(text string) []byte {
	return []byte("-" + strings.NewReplacer("\r", " ", "\n", " ").Replace(text) + "\r\n")
}

// Version is that of the protocol.
type Version int

// The versions.
const (
	V2 Version = 2
	V3 Version = 3
)

// Null is no string ('$') or no array ('*').
func (v Version) Null(kind byte) []byte {
	if v == V3 {
		return []byte("_\r\n")
	}
	return AppendHead(nil, kind, -1)
}

// Push begins a message of so many values.
func (v Version) Push(b []byte, n int) []byte {
	if v == V3 {
		return AppendHead(b, '>', n)
	}
	return AppendHead(b, '*', n)
}

// Map begins one of so many pairs.
func (v Version) Map(b []byte, pairs int) []byte {
	if v == V3 {
		return AppendHead(b, '%', pairs)
	}
	return AppendHead(b, '*', 2*pairs)
}
