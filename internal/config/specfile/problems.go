package specfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// Error lists all problems of an invalid file.
type Error struct {
	File string
	// Problems are in the order of the file; there is at least one.
	Problems []fleet.Problem
}

// Error returns one line per problem.
func (e *Error) Error() string { return strings.Join(FormatAll(e.File, e.Problems), "\n") }

// maxShown is how many problems of a file are shown. The rest are counted.
const maxShown = 100

// FormatAll formats the first problems, one line each, and counts the rest in a last line.
func FormatAll(file string, problems []fleet.Problem) (out []string) {
	for _, p := range problems[:min(len(problems), maxShown)] {
		out = append(out, textfile.Shorten(Format(file, p)))
	}
	if more := len(problems) - maxShown; more > 0 {
		out = append(out, fmt.Sprintf("%s: and %d more", file, more))
	}
	return out
}

// Format writes a problem as file:line: path: message, which editors can follow.
func Format(file string, p fleet.Problem) string {
	at := file
	if p.Line > 0 {
		at = fmt.Sprintf("%s:%d", file, p.Line)
	}
	if p.Path == "" {
		return at + ": " + p.Message
	}
	return at + ": " + p.Path + ": " + p.Message
}

// withLines returns the problems with line numbers, sorted by line.
func withLines(problems []fleet.Problem, at lines) []fleet.Problem {
	out := slices.Clone(problems)
	for i := range out {
		if out[i].Line == 0 {
			out[i].Line = at.of(out[i].Path)
		}
	}
	slices.SortStableFunc(out, func(a, b fleet.Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Path, b.Path))
	})
	return out
}

// withoutUndecoded drops problems under paths that failed to decode. For example, a node list of the wrong
// type is not also reported as empty.
func withoutUndecoded(problems []fleet.Problem, spoiled []string) []fleet.Problem {
	if len(problems) == 0 {
		return problems
	}
	skipped := make(lines, len(spoiled))
	for _, path := range spoiled {
		skipped[path] = 1
	}
	return slices.DeleteFunc(slices.Clone(problems), func(p fleet.Problem) bool { return skipped.of(p.Path) > 0 })
}

// Locate adds line numbers to problems found outside this package and sorts them by line. A path
// that is absent from text gets the line of its nearest enclosing table.
func Locate(text []byte, problems []fleet.Problem) []fleet.Problem {
	if len(problems) == 0 {
		return problems
	}
	return withLines(problems, findLines(string(text)))
}

// InGroup prefixes the path of each problem with group[i].
func InGroup(i int, problems []fleet.Problem) []fleet.Problem {
	out := make([]fleet.Problem, len(problems))
	for n, p := range problems {
		p.Path = strings.TrimSuffix(element("group", i)+"."+p.Path, ".")
		out[n] = p
	}
	return out
}
