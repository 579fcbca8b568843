package view

import (
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Audit writes the audit log, oldest first. It marks entries that no coordinator witnessed.
func Audit(w io.Writer, entries []fleet.Audit, zone *time.Location, s Style) error {
	if len(entries) == 0 {
		_, err := fmt.Fprintln(w, "no matching audit log entries")
		return err
	}
	t, told := newTable(s, "when", "who", "from", "via", "what"), false
	for _, a := range entries {
		what, via := s.bold(plainText(a.Command())), plainText(a.Via)
		if a.Plan != "" {
			what += "\nplan " + plainText(a.Plan)
		}
		for _, line := range a.Changes {
			what += "\n  " + plainText(line)
		}
		if len(a.Operations) > 0 {
			what += "\n" + s.dim("operation "+plainText(strings.Join(a.Operations, " ")))
		}
		if a.Witness == "" {
			via, told = via+"*", true
		}
		t.AppendRow(table.Row{a.At.In(zone).Format(time.DateTime), plainText(a.Who), plainText(a.From), via, what})
	}
	if err := write(w, "", t); err != nil || !told {
		return err
	}
	_, err := fmt.Fprintln(w, s.dim("* reported by the command itself; not verified by a coordinator"))
	return err
}

// plainText replaces unprintable characters, which could forge lines or control the terminal.
func plainText(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}
