package view

import (
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Hint is a suggested next command with a short description.
type Hint struct{ Command, What string }

// Hints formats hints one per line, without a final newline. If a line is too wide, descriptions go
// above the commands, because wrapped lines are hard to copy.
func Hints(list []Hint, s Style) string {
	width, words := 0, 0
	for _, h := range list {
		width = max(width, utf8.RuneCountInString(h.Command))
		words = max(words, utf8.RuneCountInString(h.What))
	}
	var b strings.Builder
	b.WriteString(s.dim("next steps"))
	for _, h := range list {
		if oneLineWidth := width + words + len("     # "); s.Width > 0 && oneLineWidth > s.Width {
			b.WriteString("\n  " + s.dim("# "+h.What) + "\n  " + h.Command)
			continue
		}
		pad := strings.Repeat(" ", width-utf8.RuneCountInString(h.Command))
		b.WriteString("\n  " + h.Command + pad + "   " + s.dim("# "+h.What))
	}
	return b.String()
}

// Progress formats a progress message.
func Progress(text string, s Style) string { return s.dim("· " + text) }

// Processes writes the processes of a lab, node by node.
func Processes(w io.Writer, procs []lab.Process, s Style) error {
	t := newTable(s, "node", "process", "pid", "state")
	for _, p := range procs {
		pid := "-"
		if p.PID > 0 {
			pid = strconv.Itoa(p.PID)
		}
		state := s.greenIf(p.State == fleet.UnitActive, string(p.State))
		if p.State != fleet.UnitActive && p.Exit != "" {
			state += " (" + p.Exit + ")"
		}
		t.AppendRow(table.Row{orDash(p.Node), string(p.Name), pid, state})
	}
	return write(w, "", t)
}
