// Package viewtest renders the tables that only tests print.
package viewtest

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// HistoryKinds writes the results per fault kind as "found ≤ bound". A bare number has no bound,
// and "-" is 0. Each group has columns for lost writes, the time with two writable masters, and the
// time that a partitioned master accepted writes.
func HistoryKinds(w io.Writer, r history.Result) error {
	kinds := r.Kinds()
	names := map[string]bool{}
	for _, k := range kinds {
		for name := range k.Groups {
			names[name] = true
		}
	}
	groups := slices.Sorted(maps.Keys(names))
	header := table.Row{"fault", "n", "recovery time", "lost with WAIT"}
	for _, what := range []string{"lost", "two masters ms", "isolated ms"} {
		for _, g := range groups {
			header = append(header, what+", "+g)
		}
	}
	t, style := table.NewWriter(), table.StyleDefault
	style.Box.PaddingLeft, style.Box.PaddingRight = "", "  "
	style.Options, style.Format.Header = table.OptionsNoBordersAndSeparators, text.FormatDefault
	t.SetStyle(style)
	t.AppendHeader(header)
	var columns []table.ColumnConfig
	for c := 4; c <= len(header); c++ {
		columns = append(columns, table.ColumnConfig{Number: c, WidthMax: 14, WidthMaxEnforcer: text.WrapSoft})
	}
	t.SetColumnConfigs(columns)
	for _, k := range kinds {
		t.AppendRow(kindRow(k, groups))
	}
	for line := range strings.Lines(t.Render()) {
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " \n")); err != nil {
			return err
		}
	}
	return nil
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
