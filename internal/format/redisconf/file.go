package redisconf

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// File is a configuration file as an ordered list of lines. What was not
// changed is written back byte for byte: comments, blank lines, quoting, line
// ends. The zero File is empty and ready for use. It is not safe for
// concurrent use.
type File struct{ lines []line }

// line is one line, including its terminator. name is empty for comments and blanks.
type line struct {
	raw  string
	name string   // canonical, such as "sentinel monitor"
	args []string // what follows the name
}

// Parse parses a file and rejects the same syntax errors as the engine. Errors include the line
// number but never the content, which may be a password.
func Parse(data []byte) (*File, error) {
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return nil, fmt.Errorf("line %d contains a NUL byte: the file is damaged, possibly by a power loss; restore it or remove it",
			1+bytes.Count(data[:i], []byte("\n")))
	}
	f := &File{}
	for number, rest := 1, string(data); rest != ""; number++ {
		end := strings.IndexByte(rest, '\n') + 1
		if end == 0 {
			end = len(rest)
		}
		l, err := parseLine(rest[:end])
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		f.lines = append(f.lines, l)
		rest = rest[end:]
	}
	return f, nil
}

func parseLine(raw string) (line, error) {
	text := strings.Trim(raw, " \t\r\n")
	if text == "" || text[0] == '#' {
		return line{raw: raw}, nil
	}
	args, err := Split(text)
	if err != nil || len(args) == 0 {
		return line{raw: raw}, err
	}
	l := line{raw: raw, name: Canonical(args[0]), args: args[1:]}
	if l.name == "sentinel" && len(l.args) > 0 {
		l.name = Canonical("sentinel " + l.args[0])
		l.args = l.args[1:]
	}
	return l, nil
}

// newLine formats a directive as the engine does.
func newLine(name string, args []string) line {
	name = Canonical(name)
	text := name // one or two plain words
	if len(args) > 0 {
		text += " " + Join(args...)
	}
	return line{raw: text + "\n", name: name, args: slices.Clone(args)}
}

// Bytes renders the file. An unmodified file round-trips exactly.
func (f *File) Bytes() []byte {
	var b bytes.Buffer
	for i, l := range f.lines {
		b.WriteString(l.raw)
		if i < len(f.lines)-1 && !strings.HasSuffix(l.raw, "\n") {
			b.WriteByte('\n')
		}
	}
	return b.Bytes()
}

// Empty reports whether the file has no directives.
func (f *File) Empty() bool {
	return !slices.ContainsFunc(f.lines, func(l line) bool { return l.name != "" })
}

// Names returns the distinct canonical directive names in order of appearance.
func (f *File) Names() []string {
	var names []string
	for _, l := range f.lines {
		if l.name != "" && !slices.Contains(names, l.name) {
			names = append(names, l.name)
		}
	}
	return names
}

// Directive is a parsed configuration line.
type Directive struct {
	Name string // canonical
	Args []string
}

// Directives returns all directives in order.
func (f *File) Directives() []Directive {
	var out []Directive
	for _, l := range f.lines {
		if l.name != "" {
			out = append(out, Directive{l.name, slices.Clone(l.args)})
		}
	}
	return out
}

// Get returns the arguments of each occurrence of a directive, in order. The name is passed through
// Canonical.
func (f *File) Get(name string) [][]string {
	name = Canonical(name)
	var found [][]string
	for _, l := range f.lines {
		if l.name == name {
			found = append(found, slices.Clone(l.args))
		}
	}
	return found
}

// Set replaces a directive's lines with one line at the first position. An equivalent line keeps
// its formatting.
func (f *File) Set(name string, args ...string) {
	f.replace(func(l line) bool { return l.name == Canonical(name) }, []line{newLine(name, args)})
}

// Add appends a line, for directives that may come several times.
func (f *File) Add(name string, args ...string) {
	f.lines = append(f.lines, newLine(name, args))
}

// Remove deletes all lines of a directive and returns their count.
func (f *File) Remove(name string) int {
	before := len(f.lines)
	name = Canonical(name)
	f.lines = slices.DeleteFunc(f.lines, func(l line) bool { return l.name == name })
	return before - len(f.lines)
}

// replace substitutes the matching lines one for one. Extra new lines go after the last match, or
// at the end.
func (f *File) replace(match func(line) bool, with []line) {
	var out []line
	after := -1
	for _, l := range f.lines {
		if !match(l) {
			out = append(out, l)
			continue
		}
		if len(with) > 0 {
			if !l.equal(with[0]) {
				l = with[0]
			}
			out, with = append(out, l), with[1:]
			after = len(out)
		}
	}
	if after < 0 {
		after = len(out)
	}
	f.lines = slices.Insert(out, after, with...)
}

// equal compares what the engine reads, not how it is written.
func (l line) equal(other line) bool {
	return l.name == other.name && slices.Equal(l.args, other.args)
}
