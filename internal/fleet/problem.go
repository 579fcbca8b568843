package fleet

import "strconv"

// Problem is an error or warning about a spec.
type Problem struct {
	// Path locates the problem, as in "group[1].sentinel.quorum", with zero-based indexes. It is
	// empty for the whole file.
	Path string `json:"path"`
	// Line is the 1-based line number, or 0 without a file.
	Line int `json:"line,omitempty"`
	// Message states what is wrong, why, and how to fix it.
	Message string `json:"message"`
}

// String formats the problem on one line.
func (p Problem) String() string {
	s := p.Message
	if p.Path != "" {
		s = p.Path + ": " + s
	}
	if p.Line > 0 {
		s = "line " + strconv.Itoa(p.Line) + ": " + s
	}
	return s
}
