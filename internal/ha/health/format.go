package health

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Summary describes the first failing check and names the others.
func Summary(failing []fleet.Check) string {
	text := failing[0].Seen
	if len(failing) > 1 {
		names := make([]string, 0, len(failing)-1)
		for _, c := range failing[1:] {
			names = append(names, c.Name)
		}
		text += " (also failing: " + strings.Join(names, ", ") + ")"
	}
	return text + "."
}

// Contrast joins what works and what does not into one sentence, with at most one "but".
func Contrast(good, bad string) string {
	if strings.Contains(bad, " but ") {
		return good + "; " + bad
	}
	return good + ", but " + bad
}
