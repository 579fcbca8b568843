package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/data/analysis"
)

// Analysis writes the memory usage in a backup of a group or, if group is empty, in an RDB file.
func Analysis(w io.Writer, group string, r analysis.Report, now time.Time, s Style) error {
	source, kind := s.bold(printable(r.Backup)), ""
	if group != "" {
		source, kind = fmt.Sprintf("backup %s of %s", r.Backup, s.bold(group)), "backup "
	}
	heading := fmt.Sprintf("%s, %s old: %s", source, Age(now.Sub(r.At)), keys(r.Keys))
	if r.Partial {
		heading = s.warn("partial result") + ": the keys that follow an unknown type are not counted\n" + heading
	}
	if r.Keys == 0 {
		return writeLines(w, "", heading)
	}
	row := func(name string, u analysis.Usage) table.Row {
		return table.Row{name, fmt.Sprint(u.Keys), size(float64(u.Bytes)), shareOf(u.Bytes, r.Bytes), shareOf(u.NoExpiryBytes, u.Bytes)}
	}
	patterns := newTable(s, "pattern", "keys", "memory", "share", "no expiry", "types", "example")
	for _, p := range r.Patterns {
		var types []string
		for _, t := range p.Types {
			if types = append(types, t.Type); len(p.Types) > 1 {
				types[len(types)-1] += " " + shareOf(t.Bytes, p.Bytes)
			}
		}
		patterns.AppendRow(append(row(patternName(p.Family), p.Usage), strings.Join(types, ", "), keyName(0, p.Example)))
	}
	if r.OtherPatterns.Keys > 0 {
		patterns.AppendRow(row("(other patterns)", r.OtherPatterns))
	}
	types := newTable(s, "type", "keys", "memory", "share", "no expiry")
	for _, t := range r.Types {
		types.AppendRow(row(t.Type, t.Usage))
	}
	largest := newTable(s, "largest keys", "type", "memory", "expires")
	for _, k := range r.Largest {
		largest.AppendRow(table.Row{keyName(k.DB, k.Name), k.Type, size(float64(k.Bytes)),
			map[bool]string{true: "yes", false: "no"}[k.Expires]})
	}
	heading += fmt.Sprintf(" in about %s\nwithout an expiry: %s, %s of the memory",
		size(float64(r.Bytes)), keys(r.NoExpiryKeys), shareOf(r.NoExpiryBytes, r.Bytes))
	if r.PatternUndercount > 0 {
		heading += fmt.Sprintf("\nthere are too many patterns to count all, so each may lack up to %s", size(float64(r.PatternUndercount)))
	}
	parts := []string{heading, patterns.Render(), types.Render(), largest.Render()}
	if r.Since != nil {
		parts = append(parts, patternChanges(r, kind, s))
	}
	return writeLines(w, "", strings.Join(parts, "\n\n"))
}

func patternChanges(r analysis.Report, kind string, s Style) string {
	heading := fmt.Sprintf("since %s%s, %s earlier: from %s to %s", kind, printable(r.Since.Backup), Age(r.At.Sub(r.Since.At)),
		size(float64(r.Since.Bytes)), size(float64(r.Bytes)))
	if len(r.PatternChanges) == 0 {
		return heading + "; no pattern grew or shrank measurably"
	}
	t := newTable(s, "pattern", "keys", "memory", "was", "example")
	for _, c := range r.PatternChanges {
		added := "+" + size(float64(c.AddedBytes))
		if c.AddedBytes < 0 {
			added = "-" + size(float64(-c.AddedBytes))
		}
		t.AppendRow(table.Row{patternName(c.Family), fmt.Sprintf("%+d", c.AddedKeys), added, size(float64(c.BytesBefore)),
			keyName(0, c.Example)})
	}
	return heading + "\n" + t.Render()
}

func patternName(f analysis.Family) string {
	if f.Pattern == "*" {
		return "(no common prefix)" + dbSuffix(f.DB)
	}
	return keyName(f.DB, f.Pattern)
}

// keyName returns a key name or a pattern. It shortens long ones.
func keyName(db int, name analysis.Name) string {
	const most = 80
	if len(name) > most {
		return printable(string(name[:most])) + "…" + dbSuffix(db)
	}
	return printable(string(name)) + dbSuffix(db)
}

func dbSuffix(db int) string {
	if db == 0 {
		return ""
	}
	return fmt.Sprintf(" (db %d)", db)
}

// shareOf formats a percentage, which is 0% or 100% only if that is exact.
func shareOf(part, whole int64) string {
	switch percent := 100 * float64(part) / float64(whole); {
	case percent > 0 && percent < 1:
		return "<1%"
	case percent > 99 && percent < 100:
		return ">99%"
	default:
		return fmt.Sprintf("%.0f%%", percent)
	}
}
