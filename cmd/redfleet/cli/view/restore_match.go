package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/restore"
)

// matchPlan writes what a restore would do with the keys that match its pattern.
func matchPlan(w io.Writer, group string, m restore.Match) {
	heading := fmt.Sprintf("%q matches %s", m.Pattern, keys(m.Keys()+m.Expired.Keys))
	if m.DB != nil {
		heading += fmt.Sprintf(" in database %d", *m.DB)
	}
	if m.Prefix != "" {
		heading += fmt.Sprintf(", to be restored with the prefix %q", m.Prefix)
	}
	fmt.Fprintln(w, heading)
	list := func(l keycopy.KeyList, what string) {
		var some []string
		for _, k := range l.Examples {
			some = append(some, k.String())
		}
		if l.Keys > 0 {
			fmt.Fprintf(w, "  %d %s, such as %s\n", l.Keys, what, strings.Join(some, ", "))
		}
	}
	list(m.Missing, "missing from group "+group+" would be restored")
	if m.Replace {
		list(m.Existing, "in group "+group+" would be replaced")
	} else {
		list(m.Existing, "in group "+group+" would be kept (see --replace and --add-prefix)")
	}
	list(m.Expired, "would not be restored because they have expired")
	switch {
	case m.Missing.Keys > 0 || m.Expired.Keys > 0:
	case m.EarlierBackup != "":
		fmt.Fprintf(w, "  nothing is missing from the group; if keys were deleted before that time, try --backup %s\n", m.EarlierBackup)
	case m.Existing.Keys > 0:
		fmt.Fprintln(w, "  nothing is missing from the group; if keys were deleted before that time, you need an earlier backup")
	}
}

// matchResult writes the result of a restore with a pattern.
func matchResult(w io.Writer, group string, r restore.Result, took time.Duration) {
	fmt.Fprintf(w, "restored %s in %s: group %s has %s, and %s\n",
		keys(r.Matched.Restored), Age(took), group, keys(r.Keys), restoredReplicas(r))
	switch {
	case r.Matched.Kept > 0 && r.Matched.Restarted:
		fmt.Fprintf(w, "  kept %s that already existed, or had been restored before the failover\n", keys(r.Matched.Kept))
	case r.Matched.Kept > 0:
		fmt.Fprintf(w, "  kept %s that already existed\n", keys(r.Matched.Kept))
	}
	if r.Expired > 0 {
		fmt.Fprintf(w, "  left out %s that had expired\n", keys(r.Expired))
	}
}
