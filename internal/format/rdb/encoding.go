package rdb

import (
	"fmt"
	"io"
	"strconv"
)

// maxString limits a header field, so a corrupt length cannot exhaust memory. Real fields are under
// 100 bytes.
const maxString = 64 << 10

// The two high bits of a length byte. With 0, the other six are the length.
const len14, lenWide, lenEncoded = 1, 2, 3

// encLZF is the encoding of a compressed string. Those below it are integers of 1, 2 and 4 bytes.
const encLZF = 3

// cursor decodes the lengths and strings of an RDB file or a DUMP payload. After an error, it returns zero values.
type cursor struct {
	data string
	at   int
	err  error
	// more is called if data has fewer than n bytes left. It returns how many to take.
	more func(n uint64) (uint64, error)
	// size adds up the memory that the parsed strings need on a server.
	size int64
	// shape, if set, counts the parts of a value.
	shape *shape
}

// cursorOver returns a cursor for data that is complete.
func cursorOver(data string) cursor {
	return cursor{data: data, more: func(uint64) (uint64, error) { return 0, io.ErrUnexpectedEOF }}
}

func (c *cursor) fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf(format, args...)
	}
}

func (c *cursor) take(n uint64) string {
	if c.err == nil && n > uint64(len(c.data)-c.at) {
		n, c.err = c.more(n)
	}
	if c.err != nil {
		return ""
	}
	c.at += int(n)
	return c.data[c.at-int(n) : c.at]
}

func (c *cursor) littleEndian(bytes uint64) (n uint64) {
	for i, b := range []byte(c.take(bytes)) {
		n |= uint64(b) << (8 * i)
	}
	return n
}

// prefix returns a length, or the number of a special string encoding.
func (c *cursor) prefix() (n uint64, encoded bool) {
	first := c.littleEndian(1)
	switch {
	case first>>6 == len14:
		return first&0x3f<<8 | c.littleEndian(1), false
	case first>>6 != lenWide:
		return first & 0x3f, first>>6 == lenEncoded
	case first > 0x81:
		c.fail("%w: unknown length byte %#x", ErrCorrupt, first)
	}
	for _, b := range []byte(c.take(4 << (first & 1))) {
		n = n<<8 | uint64(b)
	}
	return n, false
}

func (c *cursor) length() uint64 {
	n, encoded := c.prefix()
	if encoded {
		c.fail("%w: a string in place of a length", ErrCorrupt)
	}
	return n
}

func (c *cursor) skipLengths(n int) {
	for range n {
		c.length()
	}
}

// text reads a string. It decodes only one of at most limit bytes.
func (c *cursor) text(limit int) (text string, decoded bool) {
	c.size += stringOverhead
	switch n, encoded := c.prefix(); {
	case !encoded:
		text = c.take(n)
		c.size += int64(min(n, 1<<32))
		c.shape.addString(n, n)
	case n < encLZF:
		unused := 64 - 8<<n
		number := int64(c.littleEndian(1<<n)) << unused >> unused
		c.shape.addNumber(number)
		if limit < 0 {
			return "", false
		}
		text = strconv.FormatInt(number, 10)
	case n == encLZF:
		packedLength, length := c.length(), c.length()
		packed := c.take(packedLength)
		c.size += int64(min(length, 1<<32))
		c.shape.addString(length, packedLength)
		if c.err != nil || limit < 0 || length > uint64(limit) {
			return "", false
		}
		full, ok := unpackLZF([]byte(packed), int(length))
		return string(full), ok
	default:
		c.fail("%w: unknown string encoding %d", ErrCorrupt, n)
	}
	return text, c.err == nil && len(text) <= limit
}

func (c *cursor) skipText() { c.text(-1) }

// each reads a count, and calls skip that many times.
func (c *cursor) each(skip func()) {
	for n := c.length(); n > 0 && c.err == nil; n-- {
		skip()
	}
}

// ShortString returns the string in the type byte and value of a DUMP payload, if it is one of at most limit bytes.
func ShortString(kind byte, value string, limit int) (string, bool) {
	if kind != typeString {
		return "", false
	}
	c := cursorOver(value)
	if text, decoded := c.text(limit); decoded && c.at == len(c.data) {
		return text, true
	}
	return "", false
}

// unpackLZF implements lzf_decompress. A control byte n < 32 precedes n+1 literal bytes; any other
// starts a back-reference.
func unpackLZF(in []byte, size int) ([]byte, bool) {
	out := make([]byte, 0, size)
	for i := 0; i < len(in); {
		control := int(in[i])
		i++
		if control < 32 {
			end := i + control + 1
			if end > len(in) {
				return nil, false
			}
			out = append(out, in[i:end]...)
			i = end
			continue
		}
		length := control >> 5
		if length == 7 {
			if i == len(in) {
				return nil, false
			}
			length += int(in[i])
			i++
		}
		if i == len(in) {
			return nil, false
		}
		from := len(out) - (control&0x1f)<<8 - int(in[i]) - 1
		i++
		if from < 0 || len(out)+length+2 > size {
			return nil, false
		}
		for k := range length + 2 {
			out = append(out, out[from+k])
		}
	}
	return out, len(out) == size
}
