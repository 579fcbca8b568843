package view

import (
	"fmt"
	"io"
	"time"

	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// maxReplacements limits the lines after a large outage.
const maxReplacements = 5

// replacements writes when each offline node is replaced, or why it is not.
func replacements(w io.Writer, list []fleetstatus.Replacement, s Style) error {
	for _, r := range list[:min(len(list), maxReplacements)] {
		line := "it will be removed"
		if r.With != "" {
			line = "spare " + r.With + " will replace it"
		} else if len(r.Onto) > 0 {
			line = "its servers will be rebuilt on " + text.List(r.Onto)
		}
		switch {
		case r.Blocked != "":
			line = "automatic replacement is " + s.warn("blocked") + ": " + terminal.Line(r.Blocked)
		case r.Due.IsZero():
			line += " once replace_after has elapsed"
		default:
			line += " at " + r.Due.UTC().Format(time.DateTime+" MST")
		}
		for _, why := range r.Skipped {
			line += "\n  " + terminal.Line(why)
		}
		if _, err := fmt.Fprintf(w, "\nnode %s is offline; %s\n", r.Node, line); err != nil {
			return err
		}
	}
	if more := len(list) - maxReplacements; more > 0 {
		return writeLines(w, "", fmt.Sprintf("and %d more; -o json lists all offline nodes", more))
	}
	return nil
}
