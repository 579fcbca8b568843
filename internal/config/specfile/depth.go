package specfile

import (
	"bytes"
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// maxDepth limits the nesting of tables and arrays, because the toml library's memory use is
// quadratic in the depth. Valid files need four levels.
const maxDepth = 16

// These limits keep the toml library under a second and about 60 MB. They leave room for some 5,000 groups with every
// default written out.
const (
	maxLines   = 500_000
	maxEntries = 125_000
	// maxNames is the number of different keys, where a key that each group repeats counts once. Valid files have far fewer.
	maxNames = 25_000
	// maxPath is the length of a key together with the names of its tables, which the library repeats for each key.
	maxPath = 256
)

// tooDeep rejects a file that is too deep, too long or binary before the toml library parses it.
// The depth is unreliable after a syntax error, but the library stops there.
func tooDeep(name string, data []byte) error {
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return &Error{File: name, Problems: []fleet.Problem{{
			Line: 1 + bytes.Count(data[:i], []byte("\n")), Message: "found a zero byte, so the file is binary or UTF-16; save it as UTF-8",
		}}}
	}
	if bytes.Count(data, []byte("\n")) > maxLines {
		return &Error{File: name, Problems: []fleet.Problem{{Message: fmt.Sprintf("the file has more than %d lines; remove blank lines and comments", maxLines)}}}
	}
	s := &lineScanner{src: string(data), line: 1}
	opened, dots := 0, 0
	for c := s.peek(); c != 0; c = s.peek() {
		switch c {
		case '"', '\'':
			s.skipString()
			continue
		case '#':
			s.skipUntil("\n")
			continue
		case '[', '{':
			opened, dots = opened+1, 0
		case ']', '}':
			opened = max(0, opened-1)
		case '.':
			dots++
		case '=', ',', '\n':
			dots = 0
		}
		if opened+dots > maxDepth {
			return &Error{File: name, Problems: []fleet.Problem{{
				Line: s.line, Message: "tables or lists are nested more than 16 levels deep",
			}}}
		}
		s.next()
	}
	return nil
}
