package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Events writes one line per event, oldest first. It uses fixed columns and no header, so that
// streamed lines align. On a narrow terminal the message goes on a separate line.
func Events(w io.Writer, events []fleet.Event, zone *time.Location, s Style) error {
	for _, e := range events {
		about := strings.Trim(e.Group+"@"+e.Node, "@")
		head := fmt.Sprintf("  %-14s %-10s ", e.Who, orDash(about))
		said := s.bold(e.What)
		if e.Why != "" {
			said += ": " + e.Why
		}
		if _, err := fmt.Fprintln(w, s.dim(e.At.In(zone).Format(stamp))+beside(head, said, s)); err != nil {
			return err
		}
	}
	return nil
}

// beside wraps said next to head, or below it if space is short. Piped output is not wrapped.
func beside(head, said string, s Style) string {
	const least, below = 40, 4
	if s.Width <= 0 {
		return head + said
	}
	indent, begin := len(stamp)+len(head), head
	if s.Width-indent < least {
		indent, begin = below, strings.TrimRight(head, " ")+"\n"+strings.Repeat(" ", below)
	}
	wrapped := text.WrapSoft(said, s.room(indent))
	return begin + strings.ReplaceAll(wrapped, "\n", "\n"+strings.Repeat(" ", indent))
}

// stamp is the time layout for events.
const stamp = "2006-01-02 15:04:05.000"
