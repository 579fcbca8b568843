package tempserver

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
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
	in     *bufio.Reader
	stream resp.Stream
	// at is the offset of the next command.
	at int64
}

// next copies a command to out and returns its upper-case name. A # line is returned and not
// copied.
func (c *commandReader) next(out io.Writer) (word string, err error) {
	err = c.stream.Next(c.in)
	if c.stream.Annotation != nil {
		word = string(c.stream.Annotation)
	} else if err == nil {
		word = strings.ToUpper(string(c.stream.Name))
		err = c.stream.Copy(out, c.in)
	}
	switch {
	case errors.Is(err, resp.ErrCommand), errors.Is(err, io.ErrUnexpectedEOF):
		return "", fmt.Errorf("%w: the command at byte %d is incomplete or malformed", ErrRefused, c.at)
	case err != nil:
		return "", err
	}
	c.at = c.stream.Offset
	return word, nil
}
