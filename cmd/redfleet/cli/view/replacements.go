package view

import (
	"fmt"
	"io"
	"time"

	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// maxReplacements limits the lines after a large outage.
const maxReplacements = 5

// replacements writes when each offline node is replaced, or why it is not.
func replacements(w io.Writer, list []fleetstatus.Replacement, s Style) error {
	for _, r := range list[:min(len(list), maxReplacements)] {
		text := "it will be removed"
		if r.With != "" {
			text = "spare " + r.With + " will replace it"
		} else if len(r.Onto) > 0 {
			text = "its servers will be rebuilt on " + health.List(r.Onto)
		}
		switch {
		case r.Blocked != "":
			text = "automatic replacement is " + s.warn("blocked") + ": " + terminal.Line(r.Blocked)
		case r.Due.IsZero():
			text += " once replace_after has elapsed"
		default:
			text += " at " + r.Due.UTC().Format(time.DateTime+" MST")
		}
		for _, why := range r.Skipped {
			text += "\n  " + terminal.Line(why)
		}
		if _, err := fmt.Fprintf(w, "\nnode %s is offline; %s\n", r.Node, text); err != nil {
			return err
		}
	}
	if more := len(list) - maxReplacements; more > 0 {
		return writeLines(w, "", fmt.Sprintf("and %d more; -o json lists all offline nodes", more))
	}
	return nil
}
