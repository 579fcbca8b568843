package view

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// maxComparedKeys limits the keys that are listed for each replica. The JSON has more.
const maxComparedKeys = 20

// Comparison writes the counts for each replica, the keys that differ or were not compared, and a summary.
func Comparison(w io.Writer, c inspect.Comparison, s Style) error {
	if len(c.Replicas) == 0 {
		return writeLines(w, "", "group "+c.Group+" has no replica to compare")
	}
	counts := newTable(s, "replica", "master", "equal", "missing", "extra", "different", "not compared", "result")
	var details []string
	for _, r := range c.Replicas {
		result, master := s.good("no differences"), "-"
		switch {
		case r.Repaired:
			result = s.good("repaired")
		case r.Differences() > 0:
			result = s.bad("differs")
		case r.Problem != "":
			result = s.warn("incomplete")
		case r.Uncompared > 0, r.LibrariesHot, c.SlotsMoved:
			result = s.warn("partly compared")
		}
		if r.Master.Host != "" {
			master = r.Master.String()
		}
		different := r.Other + int64(len(r.Libraries))
		counts.AppendRow(table.Row{r.Name(), master, r.Equal, r.Missing, r.Extra, different, r.Uncompared, result})
		if lines := comparedKeys(r); len(lines) > 0 {
			details = append(details, s.bold(r.Name())+"\n  "+strings.Join(lines, "\n  "))
		}
	}
	summary := comparisonSummary(c)
	if c.SlotsMoved {
		summary += "\n" + s.warn("warning: slots were moving, so some of their keys may not have been compared")
	}
	repaired := slices.ContainsFunc(c.Replicas, func(r inspect.ReplicaComparison) bool { return r.Repaired })
	if warning := c.Agreement(); warning != "" && !repaired {
		summary += "\n" + s.warn("warning: "+warning)
	}
	return writeLines(w, "", strings.Join(slices.Concat([]string{counts.Render()}, details, []string{summary}), "\n\n"))
}

// comparisonSummary returns the totals, with what was not compared.
func comparisonSummary(c inspect.Comparison) string {
	var skipped int64
	var incomplete int
	byMaster := map[fleet.Addr]int64{} // the replicas of one master mostly skip the same keys
	for _, r := range c.Replicas {
		byMaster[r.Master] = max(byMaster[r.Master], r.Uncompared)
		if r.Problem != "" {
			incomplete++
		}
	}
	for _, n := range byMaster {
		skipped += n
	}
	keys, rest := text.Count(int(c.Keys), "key"), ""
	if skipped > 0 {
		keys = fmt.Sprintf("%d of %s", max(c.Keys-skipped, 0), keys)
		rest = fmt.Sprintf("; %s not compared", text.Count(int(skipped), "key"))
	}
	if incomplete > 0 {
		rest += fmt.Sprintf("; %s not compared completely", text.Count(incomplete, "replica"))
	}
	return fmt.Sprintf("Compared %s in %.1f s: %s%s", keys, c.Seconds, text.Count(int(c.Differences), "difference"), rest)
}

func comparedKeys(r inspect.ReplicaComparison) (lines []string) {
	if r.Problem != "" {
		lines = append(lines, "not compared completely: "+r.Problem)
	}
	for _, name := range r.Libraries {
		lines = append(lines, fmt.Sprintf("function library %q: missing, extra or different", name))
	}
	if r.LibrariesHot {
		lines = append(lines, "function libraries: not compared, because they kept changing")
	}
	shown := r.Keys[:min(len(r.Keys), maxComparedKeys)]
	for i, k := range shown {
		if int64(i) >= r.Differing() { // those that differ come first
			k.How = "not compared, because " + k.How
		}
		lines = append(lines, fmt.Sprintf("%s: %s", k.Key, k.How))
	}
	if more := r.Differing() + r.Uncompared - int64(len(shown)); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more; -o json lists up to 1,000", more))
	}
	return lines
}
