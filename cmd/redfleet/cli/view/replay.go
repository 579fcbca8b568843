package view

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/ha/replay"
)

// Replay writes a failover's summary, its timeline and the gaps in the evidence.
func Replay(w io.Writer, r replay.Replay, zone *time.Location, s Style) error {
	var b strings.Builder
	hang := func(head, words string) {
		for line := range strings.Lines(text.WrapSoft(words, s.room(len(head)))) {
			fmt.Fprintln(&b, head+strings.TrimSpace(line))
			head = strings.Repeat(" ", len(head))
		}
	}
	fmt.Fprintf(&b, "%s  %s\n", s.bold(r.Title()), s.dim(r.Began.In(zone).Format(stamp)))
	for _, f := range r.Summary {
		hang(fmt.Sprintf("  %-9s", f.About), f.Text)
	}
	t := newTable(s, "after", "where", "what", "event")
	t.SetColumnConfigs([]table.ColumnConfig{{Number: 1, Align: text.AlignRight, AlignHeader: text.AlignRight}, {Number: 3, WidthMax: s.room(56), WidthMaxEnforcer: text.WrapSoft}})
	for _, step := range r.Steps {
		t.AppendRow(table.Row{step.Offset(), strings.Trim(step.Lane, "()"), step.Text, s.dim(step.Word)})
	}
	b.WriteString("\n")
	for line := range strings.Lines(t.Render()) {
		fmt.Fprintln(&b, "  "+strings.TrimRight(line, " \n"))
	}
	b.WriteString("\nUnknown:\n")
	for _, words := range r.Unknown {
		hang("  - ", words)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Failovers writes one line per failover. list must not be empty.
func Failovers(w io.Writer, list []replay.Failover, zone *time.Location, s Style) error {
	t := newTable(s, "event", "at", "shard", "from", "to", "why")
	t.SetColumnConfigs([]table.ColumnConfig{{Number: 3, Hidden: list[0].Shard == 0}})
	for _, f := range list {
		t.AppendRow(table.Row{f.Event, f.At.In(zone).Format(stamp), strconv.Itoa(f.Shard), orDash(f.From), f.To, f.Why})
	}
	for line := range strings.Lines(t.Render()) {
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " \n")); err != nil {
			return err
		}
	}
	return nil
}
