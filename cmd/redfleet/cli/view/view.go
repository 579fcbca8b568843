// Package view renders group status, checks and events as human-readable tables. The output depends
// only on the input, and the caller decides whether to use color.
package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/escape/terminal"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
)

// Style controls text formatting.
type Style struct {
	// Color enables color, which never carries information that the text lacks.
	Color bool
	// Width and Height are the size of the terminal, or 0 if there is none.
	Width, Height int
}

// remainingWidth returns the width left after used characters.
func (s Style) remainingWidth(used int) int {
	width := s.Width
	if width <= 0 {
		width = 120
	}
	return max(30, width-used)
}

// paint colors t, which it keeps on one line.
func (s Style) paint(t string, c ...text.Color) string {
	t = terminal.Line(t)
	if !s.Color || t == "" {
		return t
	}
	return append(text.Colors(c), text.Color(terminal.ColorMark())).Sprint(t)
}

func (s Style) good(t string) string { return s.paint(t, text.FgGreen) }
func (s Style) bad(t string) string  { return s.paint(t, text.FgRed, text.Bold) }
func (s Style) warn(t string) string { return s.paint(t, text.FgYellow) }
func (s Style) bold(t string) string { return s.paint(t, text.Bold) }
func (s Style) dim(t string) string  { return s.paint(t, text.Faint) }

// greenIf colors t green if ok, and red otherwise.
func (s Style) greenIf(ok bool, t string) string {
	if ok {
		return s.good(t)
	}
	return s.bad(t)
}

// newTable returns a borderless table with two spaces between columns, to suit grep and awk.
func newTable(s Style, header ...string) table.Writer {
	t := table.NewWriter()
	st := table.StyleDefault
	st.Box.PaddingLeft, st.Box.PaddingRight = "", "  "
	st.Options = table.OptionsNoBordersAndSeparators
	st.Format.Header = text.FormatDefault
	t.SetStyle(st)
	row := make(table.Row, len(header))
	for i, h := range header {
		row[i] = s.dim(h)
	}
	t.AppendHeader(row)
	return escapingTable{t}
}

// escapingTable escapes cells before they are measured, so that no value can add a row or shift a column.
type escapingTable struct{ table.Writer }

func (t escapingTable) AppendRow(row table.Row, configs ...table.RowConfig) {
	for i, cell := range row {
		if value, ok := cell.(string); ok {
			row[i] = terminal.Line(value)
		}
	}
	t.Writer.AppendRow(row, configs...)
}

// paragraph word-wraps t at width. A line break in t is escaped.
func paragraph(t string, width int) string { return text.WrapSoft(terminal.Line(t), width) }

// wrap word-wraps the given columns at width.
func wrap(t table.Writer, width int, columns ...int) {
	configs := make([]table.ColumnConfig, len(columns))
	for i, c := range columns {
		configs[i] = table.ColumnConfig{Number: c, WidthMax: width, WidthMaxEnforcer: text.WrapSoft}
	}
	t.SetColumnConfigs(configs)
}

// write renders the table indented and without trailing spaces.
func write(w io.Writer, indent string, t table.Writer) error {
	return writeLines(w, indent, t.Render())
}

func writeLines(w io.Writer, indent, lines string) error {
	for line := range strings.Lines(lines + "\n") {
		if _, err := fmt.Fprintln(w, strings.TrimRight(indent+strings.TrimRight(line, "\n"), " ")); err != nil {
			return err
		}
	}
	return nil
}

// Age formats a duration in a single unit.
func Age(d time.Duration) string {
	switch {
	case d < 0:
		return "0s"
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0fs", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0fm", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0fh", d.Hours())
	default:
		return fmt.Sprintf("%.0fd", d.Hours()/24)
	}
}
