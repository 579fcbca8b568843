package specfile

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Locate gives problems that others found in a spec, as an engine does, their
// lines in the file, and sorts by them. A path that the file does not write
// down has the line of the nearest table around it.
func Locate(text []byte, problems []fleet.Problem) []fleet.Problem {
	return located(problems, findLines(string(text)))
}

// InGroup makes the paths of problems within a group those of the whole spec.
func InGroup(i int, problems []fleet.Problem) []fleet.Problem {
	out := make([]fleet.Problem, len(problems))
	for n, p := range problems {
		p.Path = strings.TrimSuffix(element("group", i)+"."+p.Path, ".")
		out[n] = p
	}
	return out
}
