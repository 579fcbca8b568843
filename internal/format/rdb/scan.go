package rdb

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"strings"
)

// Record is a key or another part of an RDB file. Its strings share a large buffer, so copy any that you keep.
type Record struct {
	// Raw is the record as it is in the file.
	Raw string
	// IsKey is set if the remaining fields are.
	IsKey bool
	DB    int
	Name  string
	// Expires is in Unix milliseconds, or 0 for no expiry.
	Expires int64
	// Type and Value are the first two parts of the key's DUMP payload.
	Type  byte
	Value string
	// Size estimates the memory that the key needs on a server, which can be far more than it has in the file.
	Size int64
	// piece numbers the pieces of a very large key from 1. They have its DB, Name and Expires.
	piece int
	// hint is set for a record that only describes the size of the data.
	hint bool
}

const (
	opSlotInfo, opFunction, opIdle, opFrequency       = 0xF4, 0xF5, 0xF8, 0xF9
	opResize, opExpiresMS, opExpiresSeconds, opSelect = 0xFB, 0xFC, 0xFD, 0xFE

	magicLength = 9
	// scanChunk is what Scan reads at a time. A record of up to maxRecord is never divided.
	scanChunk = 1 << 20
	maxRecord = 4 << 20
	// stringOverhead is about what a server spends on keeping an element, besides its bytes.
	stringOverhead = 64
)

// ErrType means that a file has a record that Scan does not know.
var ErrType = errors.New("unknown record type")

// NewCRCTable returns the table for Checksum.
func NewCRCTable() *crc64.Table { return crc64.MakeTable(0x95ac9329ac4bc9b5) }

// Checksum continues the checksum of a file or DUMP payload: CRC-64/Jones without the inversions that Go applies.
func Checksum(sum uint64, table *crc64.Table, b []byte) uint64 { return ^crc64.Update(^sum, table, b) }

// Scan calls visit for each record of an RDB file, and then verifies the file's checksum. It leaves out the size hints
// and zeroes the checksum, so the records still form a valid file if any keys are dropped. To bound its memory, it
// passes on a very large key in pieces, for which IsKey is not set.
//
// It knows the types that Redis and Valkey share, which excludes hashes with field expiry. The data of modules is passed
// on without IsKey, since only a server with the module can interpret it. Scan fails on any
// other type, on a file without a checksum, and if anything follows the checksum.
func Scan(in io.Reader, visit func(*Record) error) error {
	return (&scanner{in: in, visit: visit, table: NewCRCTable()}).scan()
}

func (s *scanner) scan() error {
	s.buffer, s.more = make([]byte, scanChunk), s.extend
	r := Record{Raw: s.take(magicLength)}
	if err := cmp.Or(s.err, new(Aux).readMagic(strings.NewReader(r.Raw))); err != nil {
		return err
	}
	for s.current = &r; s.err == nil; {
		if !r.hint || s.hints {
			if err := s.visit(&r); err != nil {
				return err
			}
		}
		r, s.start, s.size, s.divided = Record{DB: r.DB}, s.at, 0, false
		if s.take(1) == "\xff" {
			return s.finish()
		}
		s.at = s.start
		r.hint = !s.record(&r)
		r.Raw = s.data[s.start:s.at]
		if s.divided {
			r = s.nextPiece()
		}
	}
	return s.err
}

// nextPiece returns the part of the current record that is in the window.
func (s *scanner) nextPiece() Record {
	r := s.current
	if r.IsKey {
		r.piece++
	}
	return Record{Raw: s.data[s.start:s.at], DB: r.DB, Name: r.Name, Expires: r.Expires, piece: r.piece}
}

// scanner holds a window on a file.
type scanner struct {
	cursor
	in     io.Reader
	visit  func(*Record) error
	buffer []byte
	// hints makes it visit the size hints too.
	hints   bool
	current *Record
	// sum is the checksum of all that was read. It stays 0 without a table.
	table *crc64.Table
	sum   uint64
	// measure, if set, reads each key in place of record, starting after the byte kind.
	measure func(r *Record, kind byte)
	// start is where the current record begins in the window, or what is left of it if it was divided.
	start   int
	divided bool
}

// extend reads until the window has the next n bytes. It returns how many of them are left after dividing the record.
func (s *scanner) extend(n uint64) (uint64, error) {
	for n > uint64(len(s.data)-s.at) {
		s.divided = s.divided || n > uint64(max(maxRecord-(s.at-s.start), 0))
		if s.divided {
			if n > maxString { // nothing that long is decoded
				n, s.at = n-uint64(len(s.data)-s.at), len(s.data)
			}
			piece := s.nextPiece()
			if err := s.visit(&piece); err != nil {
				return 0, err
			}
			s.start = s.at
		}
		read, err := io.ReadFull(s.in, s.buffer)
		if errors.Is(err, io.EOF) {
			return 0, fmt.Errorf("%w: it is truncated", ErrCorrupt)
		} else if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return 0, err
		}
		if s.table != nil {
			s.sum = Checksum(s.sum, s.table, s.buffer[:read])
		}
		var window strings.Builder
		window.Grow(len(s.data) - s.start + read)
		window.WriteString(s.data[s.start:])
		window.Write(s.buffer[:read])
		s.data, s.at, s.start = window.String(), s.at-s.start, 0
	}
	return n, nil
}

// finish verifies that the rest of the file is the checksum, and passes on the last record.
func (s *scanner) finish() error {
	optional := s.littleEndian(trailer-1) == 0 && s.measure != nil // written with rdbchecksum no
	more, err := io.ReadAll(io.LimitReader(s.in, 1))
	switch {
	case s.err != nil || err != nil:
		return cmp.Or(s.err, err)
	case s.at < len(s.data) || len(more) > 0:
		return errors.New("more data follows the snapshot")
	case s.sum != 0 && !optional: // data followed by its CRC has the CRC 0
		return errors.New("the snapshot's checksum is missing or wrong")
	}
	return s.visit(&Record{Raw: "\xff" + strings.Repeat("\x00", trailer-1)})
}

// record reads one record, and returns false for a size hint.
func (s *scanner) record(r *Record) (wanted bool) {
	for s.err == nil {
		switch op := byte(s.littleEndian(1)); op {
		case opAux:
			name, _ := s.text(maxString)
			s.skipText()
			return name != "used-mem" && name != "slot-info"
		case opFunction:
			s.skipText()
			return true
		case opModuleAux:
			s.skipModuleValue()
			return true
		case opSelect:
			r.DB = int(min(s.length(), 1<<31-1))
			return true
		case opResize:
			s.skipLengths(2)
			return false
		case opSlotInfo:
			s.skipLengths(3)
			return false
		case opExpiresMS:
			r.Expires = max(int64(s.littleEndian(8)), 1)
		case opExpiresSeconds:
			r.Expires = max(int64(s.littleEndian(4))*1000, 1)
		case opIdle:
			s.length()
		case opFrequency:
			s.take(1)
		default:
			switch {
			case s.measure != nil:
				s.measure(r, op)
				return false
			case op == typeModule:
				s.skipText()
				s.skipModuleValue()
				return true
			case op > typeStream3: // a name need not follow
				s.fail("%w %d", ErrType, op)
			}
			r.Name, r.IsKey = s.text(maxString)
			if !r.IsKey {
				s.fail("a key name is too long or unreadable")
			}
			head := s.at - s.start
			if s.skipValue(op); !s.divided {
				r.Type, r.Value = op, s.data[s.start+head:s.at]
				r.Size = max(s.size, int64(len(r.Value)))
			}
			return true
		}
	}
	return false
}

// The value types (rdb.h).
const (
	typeString, typeList, typeSet, typeZset, typeHash, typeZset2              = 0, 1, 2, 3, 4, 5
	typeZipmap, typeListZiplist, typeIntset, typeZsetZiplist, typeHashZiplist = 9, 10, 11, 12, 13
	typeQuicklist, typeStream, typeHashListpack, typeZsetListpack             = 14, 15, 16, 17
	typeQuicklist2, typeStream2, typeSetListpack, typeStream3                 = 18, 19, 20, 21
	// Only Measure reads these. The first is Valkey's, and the others are those of Redis.
	typeValkeyHashTTL, typeHashTTL, typeHashListpackTTL, typeStream4, typeStream5, typeArray = 22, 24, 25, 26, 27, 28
)

func (c *cursor) skipValue(kind byte) {
	switch kind {
	case typeString, typeZipmap, typeListZiplist, typeIntset, typeZsetZiplist, typeHashZiplist, typeHashListpack,
		typeZsetListpack, typeSetListpack:
		c.skipText()
	case typeList, typeSet, typeQuicklist:
		c.each(c.skipText)
	case typeHash:
		c.each(func() { c.skipText(); c.skipText() })
	case typeZset:
		c.each(func() {
			const firstSpecial = 253 // NaN and the infinities have no digits
			c.skipText()
			if digits := c.littleEndian(1); digits < firstSpecial {
				c.take(digits)
			}
		})
	case typeZset2:
		c.each(func() { c.skipText(); c.take(8) })
	case typeQuicklist2:
		c.each(func() { c.length(); c.skipText() })
	case typeStream, typeStream2, typeStream3, typeStream4, typeStream5:
		c.skipStream(kind)
	default:
		c.fail("%w %d", ErrType, kind)
	}
}

func (c *cursor) skipStream(kind byte) {
	const id, timestamp = 16, 8
	streamCounters, groupCounters, consumerTimes := 3, 2, uint64(timestamp)
	if kind >= typeStream2 {
		streamCounters, groupCounters = 8, 3
	}
	if kind >= typeStream3 {
		consumerTimes += timestamp
	}
	c.each(func() { c.skipText(); c.skipText() })
	c.shape.endEntries()
	c.skipLengths(streamCounters)
	c.each(func() { // groups
		c.skipText()
		c.skipLengths(groupCounters)
		c.each(func() { c.shape.addPending(c.take(id + timestamp)); c.length() })
		c.each(func() { // consumers
			c.skipText()
			c.take(consumerTimes)
			c.each(func() { c.take(id) })
		})
		if kind >= typeStream5 { // entries that XNACK has released
			c.each(func() { c.take(id) })
		}
	})
	if kind >= typeStream4 { // the limits, producers and counters of XADD IDMP
		c.skipLengths(2)
		c.each(func() {
			c.skipText()
			c.each(func() { c.skipText(); c.skipLengths(2) })
		})
		c.skipLengths(2)
	}
}
