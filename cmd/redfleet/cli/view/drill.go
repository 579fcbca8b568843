package view

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// widthWithoutTarget is the total width of the columns other than target and remark.
const widthWithoutTarget = 110

// History writes a table of each fault's impact on clients, followed by any violations.
func History(w io.Writer, r history.Result, s Style) error {
	t := newTable(s, "no.", "fault", "target", "took", "no master", "acked", "failed", "lost", "two masters", "isolated", "stale", "refused", "restarts", "remark")
	wrap(t, s.remainingWidth(widthWithoutTarget), 14)
	for _, row := range r.Rows {
		t.AppendRow(historyRow(row, s))
	}
	total := history.Row{All: r.Total}
	line := historyRow(total, s)
	line[1], line[3] = s.bold("all"), ""
	t.AppendRow(line)
	if err := write(w, "", t); err != nil {
		return err
	}
	for _, v := range r.Violations {
		if _, err := fmt.Fprintln(w, s.bad("violated: ")+v); err != nil {
			return err
		}
	}
	return nil
}

func historyRow(row history.Row, s Style) table.Row {
	number, kind, target, took := "", "none yet", "", row.To-row.From
	remarks := slices.Clone(row.Restarts)
	if f := row.Fault; f != nil {
		remark := f.Why
		number, kind, target = fmt.Sprint(f.Number), f.Kind, f.Target
		if f.Whole > 0 {
			took = f.Whole - f.Start
		} else if remark == "" {
			remark = "not recovered"
		}
		if remark != "" {
			remarks = append(remarks, remark)
		}
		remarks = append(remarks, f.Seen...)
	}
	f := row.All
	return table.Row{number, kind, target, fmt.Sprintf("%.1f s", took.Seconds()), millis(f.Gap), fmt.Sprint(f.Acknowledged), fmt.Sprint(f.Failed),
		s.expectZero(f.Lost), millis(f.Dual), millis(f.Isolated), millis(f.Stale), s.expectZero(f.Credentials), s.expectZero(f.Unasked), strings.Join(remarks, "; ")}
}

// expectZero formats a count that should be 0, in red if it is not.
func (s Style) expectZero(n int) string { return s.greenIf(n == 0, fmt.Sprint(n)) }

func millis(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%d ms", d.Milliseconds())
}

// HistoryKinds writes the results per fault kind as "found ≤ bound". A bare number has no bound,
// and "-" is 0. Each group has columns for lost writes, the time with two writable masters, and the
// time that a partitioned master accepted writes.
func HistoryKinds(w io.Writer, r history.Result, s Style) error {
	kinds := r.Kinds()
	names := map[string]bool{}
	for _, k := range kinds {
		for name := range k.Groups {
			names[name] = true
		}
	}
	groups := slices.Sorted(maps.Keys(names))
	header := []string{"fault", "n", "recovery time", "lost with WAIT"}
	for _, what := range []string{"lost", "two masters ms", "isolated ms"} {
		for _, g := range groups {
			header = append(header, what+", "+g)
		}
	}
	t := newTable(s, header...)
	wrap(t, 14, columnsFrom(4, len(header))...)
	for _, k := range kinds {
		t.AppendRow(kindRow(k, groups))
	}
	return write(w, "", t)
}

func columnsFrom(first, last int) (columns []int) {
	for c := first; c <= last; c++ {
		columns = append(columns, c)
	}
	return columns
}

func kindRow(k history.Kind, groups []string) table.Row {
	var lost, dual, isolated table.Row
	for _, name := range groups {
		held, ok := k.Groups[name]
		if !ok {
			lost, dual, isolated = append(lost, ""), append(dual, ""), append(isolated, "")
			continue
		}
		f, c := held.Found, held.Claim
		lost = append(lost, formatBound(f.Lost, c.Lost))
		dual = append(dual, formatDurationBound(f.Dual, c.Dual))
		isolated = append(isolated, formatDurationBound(f.Isolated, c.Isolated))
	}
	row := table.Row{k.Name, fmt.Sprint(k.Faults), formatRecovery(k), formatBound(k.All.Found.LostWaited, k.All.Claim.LostWaited)}
	return slices.Concat(row, lost, dual, isolated)
}

func formatBound(found, most int) string {
	switch {
	case most != history.Unclaimed:
		return fmt.Sprintf("%d ≤ %d", found, most)
	case found == 0:
		return "-"
	}
	return fmt.Sprint(found)
}

func formatDurationBound(found, most time.Duration) string {
	if most == history.Unclaimed {
		return formatBound(int(found.Milliseconds()), history.Unclaimed)
	}
	return formatBound(int(found.Milliseconds()), int(most.Milliseconds()))
}

// formatRecovery formats the time to recovery and the number of faults without recovery.
func formatRecovery(k history.Kind) string {
	text := fmt.Sprintf("%.1f s", k.Whole.Seconds())
	switch {
	case k.Broken == k.Faults:
		return "never"
	case k.Broken > 0:
		return fmt.Sprintf("%s, %d never", text, k.Broken)
	}
	return text
}
