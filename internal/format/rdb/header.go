package rdb

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Aux is the header of an RDB file.
type Aux struct {
	// Version is the RDB version: 9 for Redis 5 and 6, 10 for 7.0, 11 for 7.2 and Valkey 8, 80 for
	// Valkey 9.
	Version int
	// Server is the writing engine's version. Valkey is set if the magic or an aux field names
	// Valkey.
	Server string
	Valkey bool
	// ReplID (40 hex digits) and Offset are the data's replication position. A master that never
	// had a replica omits them.
	ReplID string
	Offset int64
	// DB is the replication stream's selected database at Offset.
	DB int
	// Created is when the save started, and UsedMem the used memory then.
	Created time.Time
	UsedMem int64
	// Rewritten means that the file was written as the base of an AOF, and not as a snapshot.
	Rewritten bool
	// Empty means the file has no keys.
	Empty bool
	// Complete means the file has its EOF marker.
	Complete bool
}

// ErrCorrupt means a file is not in RDB format or has a truncated header.
var ErrCorrupt = errors.New("invalid or incomplete RDB file")

// The opcodes that matter here (rdb.h in the engine's sources).
const (
	opAux = 0xFA
	opEOF = 0xFF
	// trailer is what follows the last key: opEOF and the checksum.
	trailer = 9
)

// ReadAux reads an RDB file's header, up to the first opcode that is not an aux field. On
// ErrCorrupt, callers must assume data with an unknown replication ID.
func ReadAux(path string) (Aux, error) {
	f, err := safefile.Open(path) // root may be reading another user's directory
	if err != nil {
		return Aux{}, err
	}
	defer f.Close()
	a, err := readHead(bufio.NewReader(f))
	if err != nil {
		return Aux{}, fmt.Errorf("%s: %w", path, err)
	}
	if a.Complete, err = hasEnd(f); err != nil {
		return Aux{}, fmt.Errorf("%s: %w", path, err)
	}
	return a, nil
}

// Head is like ReadAux for the first bytes of a snapshot. It does not set Complete.
func Head(begin []byte) (Aux, error) { return readHead(bytes.NewReader(begin)) }

// hasEnd checks for the EOF marker before the checksum, which exists since RDB version 5.
func hasEnd(f *os.File) (bool, error) {
	info, err := f.Stat()
	if err != nil || info.Size() < trailer {
		return false, err
	}
	var mark [1]byte
	if _, err := f.ReadAt(mark[:], info.Size()-trailer); err != nil {
		return false, err
	}
	return mark[0] == opEOF, nil
}

func readHead(r io.Reader) (Aux, error) {
	var a Aux
	if err := a.readMagic(r); err != nil {
		return Aux{}, err
	}
	c := headerCursor(r)
	for c.err == nil {
		if op := c.littleEndian(1); op != opAux && c.err == nil {
			a.Empty = op == opEOF
			return a, nil
		}
		name, hasName := c.text(maxString)
		value, hasValue := c.text(maxString)
		if !hasName || !hasValue {
			c.fail("%w: a field cannot be decompressed", ErrCorrupt)
		}
		a.set(name, value)
	}
	return Aux{}, c.err
}

// headerCursor returns a cursor that reads exactly the bytes that it takes.
func headerCursor(r io.Reader) *cursor {
	c := &cursor{}
	c.more = func(n uint64) (uint64, error) {
		if n > maxString {
			return 0, fmt.Errorf("%w: a header field is too long (%d bytes)", ErrCorrupt, n)
		}
		b := make([]byte, n)
		_, err := io.ReadFull(r, b)
		c.data, c.at = string(b), 0
		return n, truncatedHeader(err)
	}
	return c
}

// readMagic reads "REDIS0011" or "VALKEY080".
func (a *Aux) readMagic(r io.Reader) error {
	var magic [9]byte
	if _, err := io.ReadFull(r, magic[:]); err != nil {
		return truncatedHeader(err)
	}
	digits, ok := bytes.CutPrefix(magic[:], []byte("REDIS"))
	if !ok {
		if digits, ok = bytes.CutPrefix(magic[:], []byte("VALKEY")); !ok {
			return fmt.Errorf("%w: wrong file signature", ErrCorrupt)
		}
		a.Valkey = true
	}
	n, err := strconv.ParseUint(string(digits), 10, 16)
	if err != nil || n == 0 {
		return fmt.Errorf("%w: invalid version number", ErrCorrupt)
	}
	a.Version = int(n)
	return nil
}

// set stores an aux field. It ignores unknown or malformed fields, for forward compatibility.
func (a *Aux) set(name, value string) {
	switch name {
	case "redis-ver":
		a.Server = value
	case "valkey-ver":
		a.Server, a.Valkey = value, true
	case "repl-id":
		if isReplID(value) {
			a.ReplID = value
		}
	case "repl-offset":
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n >= 0 {
			a.Offset = n
		}
	case "repl-stream-db":
		a.DB, _ = strconv.Atoi(value)
	case "ctime":
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			a.Created = time.Unix(n, 0)
		}
	case "aof-base":
		a.Rewritten = value == "1"
	case "used-mem":
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			a.UsedMem = n
		}
	}
}

func isReplID(s string) bool { return len(s) == 40 && strings.Trim(s, "0123456789abcdef") == "" }

// truncatedHeader converts EOF in the header to ErrCorrupt.
func truncatedHeader(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the header is truncated", ErrCorrupt)
	}
	return err
}
