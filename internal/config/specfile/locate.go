package specfile

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Locate adds line numbers to problems found outside this package and sorts them by line. A path
// that is absent from text gets the line of its nearest enclosing table.
func Locate(text []byte, problems []fleet.Problem) []fleet.Problem {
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
