package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/data/restore"
)

// RestorePlan writes what a restore would load and discard. Times are in now's time zone.
func RestorePlan(w io.Writer, group string, p restore.Plan, now time.Time) {
	fmt.Fprintf(w, "%s: %s as of %s, %s ago\n", p.Source, keys(p.Keys), p.At.In(now.Location()).Format(restore.Shown), Age(now.Sub(p.At)))
	for _, file := range p.Files {
		if len(p.Files) > 1 || file.Name != p.Source {
			fmt.Fprintf(w, "  %s: %s as of %s\n", file.Name, keys(file.Keys), file.At.In(now.Location()).Format(restore.Shown))
		}
	}
	if p.Keys == 0 {
		fmt.Fprintln(w, "  warning: the source has no keys, so the group will be empty")
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(w, "  warning: %s\n", warning)
	}
	if p.Partial != "" {
		fmt.Fprintf(w, "  warning: the source has only partial data, because it was saved during %s\n", p.Partial)
	}
	if p.Unfinished != "" {
		fmt.Fprintf(w, "group %s is in the middle of %s\n", group, p.Unfinished)
	}
	switch lost := p.Lost; {
	case lost.Any():
		fmt.Fprintf(w, "group %s has %s; changes made since that time would be lost:\n", group, keys(p.Held))
		if lost.Absent+lost.Changed > 0 {
			var some []string
			for _, k := range lost.Examples {
				some = append(some, k.String())
			}
			fmt.Fprintf(w, "  %s would be removed and %d reverted, such as %s\n", keys(lost.Absent), lost.Changed, strings.Join(some, ", "))
		}
		if len(lost.Functions) > 0 {
			fmt.Fprintf(w, "  these function libraries would be removed or reverted: %q\n", lost.Functions)
		}
	case p.Held > 0:
		fmt.Fprintf(w, "group %s has %s; nothing would be lost\n", group, keys(p.Held))
	default:
		fmt.Fprintf(w, "group %s is empty\n", group)
	}
	if p.Writes > 0 {
		fmt.Fprintf(w, "  warning: clients are writing to the group (%d changes just now); writes during the restore may be overwritten\n", p.Writes)
	}
}

// Restored writes the result of a restore.
func Restored(w io.Writer, group string, r restore.Result, took time.Duration) {
	fmt.Fprintf(w, "restored in %s: group %s has %s, and its replicas are in sync\n  compared: %s\n", Age(took), group, keys(r.Keys), r.Compared)
	if r.Compared.Uncompared > 0 {
		fmt.Fprintln(w, "  the keys that were not compared were copied, and exist with the same type and expiry")
	}
	if r.Expired > 0 {
		fmt.Fprintf(w, "  %s had already expired\n", keys(r.Expired))
	}
}

func keys(n int64) string {
	if n == 1 {
		return "1 key"
	}
	return fmt.Sprintf("%d keys", n)
}
