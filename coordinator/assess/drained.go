package assess

import (
	"strings"
)

// undrainHint returns a hint to undrain nodes when no replica is promotable. A drained node's
// agent would revert a manually set priority.
func (v *view) undrainHint() string {
	drained := v.w.DrainedIn(v.g.Name)
	if len(drained) == 0 {
		return ""
	}
	return "; a drained node cannot be promoted until you run redfleet undrain " + strings.Join(drained, ", ")
}
