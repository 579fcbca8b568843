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
	fmt.Fprintf(w, "%q matches %s\n", m.Pattern, keys(m.Keys()))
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
		list(m.Existing, "in group "+group+" would be kept (see --replace)")
	}
}

// matchResult writes the result of a restore with a pattern.
func matchResult(w io.Writer, group string, r restore.Result, took time.Duration) {
	fmt.Fprintf(w, "restored %s in %s: group %s has %s, and its replicas are in sync\n",
		keys(r.Matched.Restored), Age(took), group, keys(r.Keys))
	switch {
	case r.Matched.Kept > 0 && r.Matched.Restarted:
		fmt.Fprintf(w, "  kept %s that already existed, or had been restored before the failover\n", keys(r.Matched.Kept))
	case r.Matched.Kept > 0:
		fmt.Fprintf(w, "  kept %s that already existed\n", keys(r.Matched.Kept))
	}
	if r.Expired > 0 {
		fmt.Fprintf(w, "  %s expired during the restore\n", keys(r.Expired))
	}
}
