package rdb

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc64"
	"io"
	"slices"
)

// Extract is a new RDB file that has most keys of another file, and lacks its end.
type Extract struct {
	// Keys counts its keys, and Expiring those that have an expiry.
	Keys, Expiring int64

	magic string
	out   *bufio.Writer
	sum   checksumWriter
}

// StartExtract verifies an RDB file as Scan does, and writes its keys to out, except those that stay. These and the function
// libraries go to rest, as another RDB file. It fails on the global data of a module, whose place among the keys matters.
func StartExtract(in io.Reader, stays func(name string) bool, out, rest io.Writer) (*Extract, error) {
	e := &Extract{sum: checksumWriter{out: out, table: NewCRCTable()}}
	e.out = bufio.NewWriterSize(&e.sum, scanChunk)
	s := &scanner{in: in, table: e.sum.table, hints: true}
	s.visit = func(r *Record) (err error) {
		toOut, toRest := false, !r.hint
		switch {
		case e.magic == "":
			e.magic, toOut = r.Raw, true
		case r.IsKey || r.piece > 0:
			toRest = stays(r.Name)
			toOut = !toRest
			if toOut && r.piece <= 1 {
				e.Keys, e.Expiring = e.Keys+1, e.Expiring+min(r.Expires, 1)
			}
		case r.Raw != "" && r.Raw[0] == opModuleAux:
			return errors.New("it has the data of a module")
		case !s.divided:
			toOut = describesExtract(r.Raw)
		}
		if toOut {
			_, err = e.out.WriteString(r.Raw)
		}
		if toRest && err == nil {
			_, err = io.WriteString(rest, r.Raw)
		}
		return err
	}
	return e, s.scan()
}

// describesExtract reports whether a record that is not a key also applies to an extract. A replication offset does not,
// since the keys that stayed can change before they are added.
func describesExtract(record string) bool {
	if record[0] != opAux {
		return record[0] == opSelect || record[0] == opResize
	}
	c := cursorOver(record[1:])
	name, _ := c.text(maxString)
	return slices.Contains([]string{"redis-ver", "valkey-ver", "redis-bits", "ctime", "used-mem"}, name)
}

// Finish adds the records of an RDB file of the given size, which must have the same version, and ends the extract.
func (e *Extract) Finish(in io.Reader, size int64) error {
	magic := make([]byte, magicLength)
	if _, err := io.ReadFull(in, magic); err != nil {
		return err
	} else if string(magic) != e.magic {
		return errors.New("cannot join RDB files of the formats " + e.magic + " and " + string(magic))
	}
	const checksum = trailer - 1
	_, err := io.CopyN(e.out, in, size-magicLength-checksum)
	if err = cmp.Or(err, e.out.Flush()); err == nil {
		_, err = e.sum.out.Write(binary.LittleEndian.AppendUint64(nil, e.sum.sum))
	}
	return err
}

// checksumWriter computes the checksum of all that it passes on.
type checksumWriter struct {
	out   io.Writer
	table *crc64.Table
	sum   uint64
}

func (w *checksumWriter) Write(p []byte) (int, error) {
	w.sum = Checksum(w.sum, w.table, p)
	return w.out.Write(p)
}
