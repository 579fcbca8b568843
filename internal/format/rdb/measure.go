package rdb

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Usage is a key and its memory. Name shares a large buffer, so copy it to keep it.
type Usage struct {
	DB   int
	Name string
	// Type is the reply of TYPE, or "module" for all types of modules.
	Type    string
	Expires bool
	// ExpiresAt is in Unix milliseconds.
	ExpiresAt int64
	// Bytes estimates the reply of MEMORY USAGE with SAMPLES 0. For a module's type, it is based on the saved fields.
	Bytes int64
}

// Measure calls visit for each key of an RDB file that a server with this engine and list-compress-depth has written.
// Unlike Scan, it also reads the types that only one engine has, and does not verify the checksum.
func Measure(in io.Reader, engine fleet.EngineReport, listCompressDepth int, visit func(Usage)) error {
	return (&scanner{in: in}).measureKeys(engine, listCompressDepth, visit)
}

// MeasureFile is Measure for a file of unknown origin. It takes the engine from the header, which it returns, and
// verifies the checksum unless the file was written without one.
func MeasureFile(in io.Reader, visit func(Usage)) (Aux, error) {
	buffered := bufio.NewReader(in)
	begin, err := buffered.Peek(buffered.Size())
	if err != nil && !errors.Is(err, io.EOF) {
		return Aux{}, err
	}
	head, err := Head(begin)
	if err != nil {
		return head, err
	}
	return head, (&scanner{in: buffered, table: NewCRCTable()}).measureKeys(parseEngine(head.Writer()), 0, visit)
}

func (s *scanner) measureKeys(engine fleet.EngineReport, listCompressDepth int, visit func(Usage)) error {
	l := layoutOf(engine)
	s.visit = func(*Record) error { return nil }
	s.shape, l.plainListNodes = &shape{}, 2*int64(listCompressDepth)
	valkey := engine.Name == fleet.EngineValkey
	s.measure = func(r *Record, kind byte) {
		const opKeyMetadata = 0xF3 // Valkey uses it for a slot migration, during which backups are refused
		for ; kind == opKeyMetadata && !valkey; kind = byte(s.littleEndian(1)) {
			s.each(func() { s.take(4); s.moduleFields(-1, func(uint64, string) {}) })
		}
		if kind > typeArray || valkey && kind > typeValkeyHashTTL { // a name need not follow
			s.fail("%w %d", ErrType, kind)
		}
		name, decoded := s.text(maxString)
		nameLength := s.shape.last
		if !decoded || nameLength > maxString { // text returns the end of a divided name
			name = fmt.Sprintf("(a name of %d bytes)", nameLength)
		}
		*s.shape = shape{}
		if s.readShape(kind); s.err == nil {
			u := Usage{DB: r.DB, Name: name, Expires: r.Expires != 0, ExpiresAt: r.Expires}
			u.Type, u.Bytes = l.key(nameLength, u.Expires, kind, s.shape)
			visit(u)
		}
	}
	return s.scan()
}

// readShape reads a value of any type into c.shape.
func (c *cursor) readShape(kind byte) {
	const timestamp, maxDigits = 8, 19
	switch s := c.shape; kind {
	case typeString:
		if text, _ := c.text(-1); s.last <= maxDigits && text != "" && text[0] != '0' {
			s.number = !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' }) // saved as text above 32 bits
		}
	case typeModule:
		c.moduleValue(-1, func(uint64, string) { s.elements++ })
	case typeHashListpackTTL:
		c.take(timestamp)
		c.skipText()
	case typeHashTTL:
		c.take(timestamp)
		c.each(func() { s.expiring += int64(min(c.length(), 1)); c.skipText(); c.skipText() })
	case typeValkeyHashTTL:
		c.each(func() { c.skipText(); c.skipText(); s.expiring += 1 - int64(c.littleEndian(timestamp)>>63) }) // -1 is none
	case typeArray:
		c.readArray()
	default:
		c.skipValue(kind)
	}
}

func (c *cursor) readArray() {
	const text, integer, float, inlineText = 0, 1, 2, 3
	count := c.length()
	if c.length() != 0 { // the position of ARINSERT follows
		c.length()
	}
	for ; count > 0 && c.err == nil; count-- {
		c.length() // the index
		switch before := *c.shape; c.length() {
		case text:
			c.skipText()
		case integer, float:
			c.take(8)
		case inlineText:
			c.skipText()
			*c.shape = before
		default:
			c.fail("%w %d: an array has an unknown element", ErrType, typeArray)
		}
		c.shape.elements++
	}
}

// shape counts the parts of a value. The methods of a nil shape do nothing.
type shape struct {
	// strings counts the strings, and last is the length of the last one. number is set if that is an integer.
	strings, last int64
	number        bool
	// The total size of the strings: as they are, in the file, allocated, and allocated with a header each.
	plain, stored, allocated, withHeaders int64
	// elements counts those of an array or a module's value, and expiring the hash fields with a TTL.
	elements, expiring int64
	// nodes counts the listpacks of a stream, and lastNode is the length of the newest.
	nodes, lastNode int64
	// pending counts the pending entries of a stream, and milliseconds the different times in their IDs.
	pending, milliseconds int64
	millisecond           string
}

func (s *shape) addString(length, stored uint64) {
	if s != nil {
		n := int64(min(length, 1<<40))
		s.strings, s.last, s.plain, s.stored = s.strings+1, n, s.plain+n, s.stored+int64(min(stored, 1<<40))
		s.allocated, s.withHeaders = s.allocated+allocation(n), s.withHeaders+allocation(withHeader(n))
	}
}

func (s *shape) addNumber(n int64) {
	if s != nil {
		var digits uint64
		for ; n != 0; n /= 10 {
			digits++
		}
		s.addString(cmp.Or(digits, 1), digits)
		s.number = true
	}
}

// endEntries marks the end of a stream's entries, which are saved as pairs of an ID and a listpack.
func (s *shape) endEntries() {
	if s != nil {
		s.nodes, s.lastNode = s.strings/2, s.last
	}
}

func (s *shape) addPending(entry string) {
	if s != nil && entry != "" {
		if s.pending++; entry[:8] != s.millisecond {
			s.millisecond, s.milliseconds = entry[:8], s.milliseconds+1
		}
	}
}
