package tempserver

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// timestampPrefix begins the line that precedes the first command of each second (aof-timestamp-enabled).
const timestampPrefix = "#TS:"

// cutAt returns the increment and byte offset of the first write at or after to. length is -1 if
// there is none.
func (f Files) cutAt(to time.Time) (increment int, length int64, err error) {
	head := headOf(f.Base)
	if len(f.Increments) == 0 || f.Base != "" && head.Created.IsZero() {
		return 0, 0, errors.New("point-in-time recovery requires an AOF directory with an RDB base file; omit --to")
	}
	if head.Created.Unix() >= to.Unix() {
		return 0, 0, fmt.Errorf("the files were last rewritten at %s, so only later times can be restored",
			head.Created.In(to.Location()).Format(time.DateTime+" MST"))
	}
	for i, path := range f.Increments {
		err := withFile(path, func(in io.Reader) (err error) {
			length, err = firstSince(in, to.Unix())
			return err
		})
		if err != nil || length >= 0 {
			return i, length, err
		}
	}
	return len(f.Increments) - 1, -1, nil
}

var errUnstamped = errors.New("it has writes without timestamps, so it cannot be restored to that time: the server ran without " +
	"`aof-timestamp-enabled yes`; omit --to")

// firstSince returns the offset of the first write at or after second, or -1. For a transaction
// that spans the boundary, it returns the start.
func firstSince(in io.Reader, second int64) (int64, error) {
	log := &commandReader{in: bufio.NewReaderSize(in, 1<<16)}
	stamped, unstamped, transaction := false, false, int64(-1)
	for {
		at := log.at
		word, err := log.next(io.Discard)
		stamp, isStamp := strings.CutPrefix(word, timestampPrefix)
		when, _ := strconv.ParseInt(stamp, 10, 64)
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return 0, err
		case (err != nil || isStamp && when >= second) && unstamped:
			return 0, errUnstamped
		case err != nil:
			return -1, nil
		case isStamp && when >= second && transaction >= 0:
			return transaction, nil
		case isStamp && when >= second:
			return at, nil
		case isStamp:
			stamped, unstamped = true, false
		case word == "MULTI":
			transaction = at
		case word == "EXEC":
			transaction = -1
		case !stamped && !strings.HasPrefix(word, "#"):
			unstamped = true
		}
	}
}

// commandReader reads an append-only file, and keeps no value in memory.
type commandReader struct {
	in *bufio.Reader
	at int64
}

// next copies a command to out and returns its upper-case name. A # line is returned and not
// copied.
func (c *commandReader) next(out io.Writer) (word string, err error) {
	if _, err := c.in.Peek(1); err != nil {
		return "", err
	}
	began := c.at
	torn := func() (string, error) {
		return "", fmt.Errorf("%w: the command at byte %d is incomplete or malformed", ErrRefused, began)
	}
	line, count := c.head('*')
	if bytes.HasPrefix(line, []byte("#")) {
		return string(bytes.TrimSpace(line)), nil
	}
	if count < 1 {
		return torn()
	}
	if _, err := out.Write(line); err != nil {
		return "", err
	}
	for i := range count {
		line, length := c.head('$')
		if length < 0 {
			return torn()
		}
		if _, err := out.Write(line); err != nil {
			return "", err
		}
		if i == 0 {
			name, _ := c.in.Peek(int(min(length, 32)))
			word = strings.ToUpper(string(name))
		}
		if _, err := io.CopyN(out, c.in, length+2); errors.Is(err, io.EOF) {
			return torn()
		} else if err != nil {
			return "", err
		}
		c.at += length + 2
	}
	return word, nil
}

// head returns the next line and its number, or -1 if its type is not kind.
func (c *commandReader) head(kind byte) ([]byte, int64) {
	line, err := c.in.ReadSlice('\n')
	c.at += int64(len(line))
	if err != nil {
		return nil, -1
	}
	n, err := strconv.ParseInt(string(bytes.TrimSpace(line[1:])), 10, 48)
	if err != nil || line[0] != kind {
		return line, -1
	}
	return line, n
}
