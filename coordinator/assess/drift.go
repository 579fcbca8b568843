package assess

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// valuesOf formats the actual and desired values of drifted settings as a message suffix.
func valuesOf(drift []fleet.Drifted) string {
	var words []string
	for _, d := range drift {
		words = append(words, fmt.Sprintf("%s is %q, not %q", d.Name, d.Is, d.Want))
		if d.Left != "" {
			words = append(words, "not reverted: "+d.Left)
		}
	}
	if len(words) == 0 {
		return ""
	}
	return " (" + strings.Join(words, "; ") + ")"
}
