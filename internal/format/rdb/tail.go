package rdb

import (
	"regexp"
	"strings"

	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// tailBytes is how much of an AOF LastWrites reads.
const tailBytes = 64 << 10

// preamble matches up to the end of the snapshot that starts an AOF before Redis 7.0. The first command after it is
// SELECT, and it alone does not follow a line end.
var preamble = regexp.MustCompile(`(?s)^.*(?:[^\r]\n|[^\n])\*2\r\n\$6\r\nSELECT\r\n`)

// LastWrites returns the last complete commands of the AOF, for comparison with another copy's. It omits those that each
// server logs on its own, and returns nothing if the file is unreadable.
//
// An AOF cannot be parsed backwards. A value that looks like the start of a command is split too, but alike in all copies.
func (f Files) LastWrites() (writes []string) {
	tail, err := f.tail()
	if err != nil || len(tail) == 0 {
		return nil
	}
	if f.aof.single {
		tail = tail[len(preamble.Find(tail)):]
	}
	for _, command := range strings.Split(string(tail), "\n*")[1:] {
		command, _, _ = strings.Cut(command, "\n#TS:") // aof-timestamp-enabled
		command = strings.TrimSuffix(command, "\n") + "\n"
		lines := strings.Split(command, "\r\n")
		if torn := int64(len(lines)-2)/2 < max(1, leadingNumber(command)); torn {
			continue
		}
		if name := strings.ToUpper(lines[2]); name != "SELECT" && name != "MULTI" && name != "EXEC" {
			writes = append(writes, command)
		}
	}
	return writes
}

// tail returns the end of the file that was last appended to, if any.
func (f Files) tail() ([]byte, error) {
	if f.aof.last == "" || f.aof.older {
		return nil, nil
	}
	file, err := safefile.Open(f.aof.last)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	tail := make([]byte, min(f.aof.lastSize, tailBytes))
	_, err = file.ReadAt(tail, f.aof.lastSize-int64(len(tail)))
	return tail, err
}
