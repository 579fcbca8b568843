package assess

import (
	"strings"
)

// undrainFirst is for a group in which nobody can be promoted: the agent of a drained node would take back
// a priority that is set by hand.
func (v *view) undrainFirst() string {
	drained := v.w.DrainedIn(v.g.Name)
	if len(drained) == 0 {
		return ""
	}
	return "; a drained node is not promoted before: redfleet undrain " + strings.Join(drained, ", ")
}
