package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/data/analysis"
)

// Analysis writes the memory usage in a backup.
func Analysis(w io.Writer, group string, r analysis.Report, now time.Time, s Style) error {
	heading := fmt.Sprintf("backup %s of %s, %s old: %s", r.Backup, s.bold(group), Age(now.Sub(r.At)), keys(r.Keys))
	if r.Keys == 0 {
		return writeLines(w, "", heading)
	}
	row := func(name string, u analysis.Usage) table.Row {
		return table.Row{name, fmt.Sprint(u.Keys), size(float64(u.Bytes)), shareOf(u.Bytes, r.Bytes), shareOf(u.NoExpiryBytes, u.Bytes)}
	}
	prefixes := newTable(s, "prefix", "keys", "memory", "share", "no expiry", "types")
	for _, p := range r.Prefixes {
		var types []string
		for _, t := range p.Types {
			if types = append(types, t.Type); len(p.Types) > 1 {
				types[len(types)-1] += " " + shareOf(t.Bytes, p.Bytes)
			}
		}
		prefixes.AppendRow(append(row(keyName(p.DB, p.Prefix, "*"), p.Usage), strings.Join(types, ", ")))
	}
	if r.Other.Keys > 0 {
		prefixes.AppendRow(row("(other prefixes)", r.Other))
	}
	types := newTable(s, "type", "keys", "memory", "share", "no expiry")
	for _, t := range r.Types {
		types.AppendRow(row(t.Type, t.Usage))
	}
	largest := newTable(s, "largest keys", "type", "memory", "expires")
	for _, k := range r.Largest {
		largest.AppendRow(table.Row{keyName(k.DB, k.Name, ""), k.Type, size(float64(k.Bytes)),
			map[bool]string{true: "yes", false: "no"}[k.Expires]})
	}
	heading += fmt.Sprintf(" in about %s\nwithout an expiry: %s, %s of the memory",
		size(float64(r.Bytes)), keys(r.NoExpiryKeys), shareOf(r.NoExpiryBytes, r.Bytes))
	if r.Undercount > 0 {
		heading += fmt.Sprintf("\nthere are too many prefixes to count all, so each may lack up to %s; try another --depth or --separator",
			size(float64(r.Undercount)))
	}
	parts := []string{heading, prefixes.Render(), types.Render(), largest.Render()}
	if r.Since != nil {
		parts = append(parts, growth(r, s))
	}
	return writeLines(w, "", strings.Join(parts, "\n\n"))
}

func growth(r analysis.Report, s Style) string {
	heading := fmt.Sprintf("since backup %s, %s earlier: from %s to %s", r.Since.Backup, Age(r.At.Sub(r.Since.At)),
		size(float64(r.Since.Bytes)), size(float64(r.Bytes)))
	if len(r.Growth) == 0 {
		return heading + "; no prefix grew measurably"
	}
	t := newTable(s, "prefix", "keys", "memory", "was")
	for _, g := range r.Growth {
		t.AppendRow(table.Row{keyName(g.DB, g.Prefix, "*"), fmt.Sprintf("%+d", g.AddedKeys),
			"+" + size(float64(g.AddedBytes)), size(float64(g.BytesBefore))})
	}
	return heading + "\n" + t.Render()
}

// keyName returns a key name or, with the suffix "*", a prefix. It shortens long ones.
func keyName(db int, name analysis.Name, suffix string) string {
	const most = 80
	text := printable(string(name) + suffix)
	if len(name) > most {
		text = printable(string(name[:most])) + "…"
	} else if name == "" && suffix != "" {
		text = "(no prefix)"
	}
	if db != 0 {
		text += fmt.Sprintf(" (db %d)", db)
	}
	return text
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
