package health

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Count formats n with noun, pluralized if needed.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	if stem, ok := strings.CutSuffix(noun, "y"); ok && !strings.HasSuffix(stem, "e") {
		return fmt.Sprintf("%d %sies", n, stem)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// List joins names as in a sentence: "n1, n2 and n3".
func List(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// Either joins names as alternatives: "n1, n2 or n3".
func Either(names []string) string { return strings.Replace(List(names), " and ", " or ", 1) }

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

// Bytes formats a size in the largest binary unit that fits.
func Bytes(n int64) string {
	const unit = 1024
	switch {
	case n < unit:
		return fmt.Sprintf("%d B", n)
	case n < unit*unit:
		return fmt.Sprintf("%d KiB", n/unit)
	case n < unit*unit*unit:
		return fmt.Sprintf("%d MiB", n/unit/unit)
	default:
		return fmt.Sprintf("%.1f GiB", float64(n)/unit/unit/unit)
	}
}
