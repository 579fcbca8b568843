package view

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// Events writes one line per event, oldest first. It uses fixed columns and no header, so that
// streamed lines align. On a narrow terminal the message goes on a separate line.
func Events(w io.Writer, events []fleet.Event, zone *time.Location, s Style) error {
	for _, e := range events {
		about := strings.Trim(e.Group+"@"+e.Node, "@")
		head := fmt.Sprintf("  %-14s %-10s ", e.Who, orDash(about))
		if e.WhatCode() == fleet.CodeSwitchoverRequested { // stored events keep their original text
			e.What = "switchover requested"
		}
		why := ""
		if e.Why != "" {
			why = ": " + e.Why
		}
		summary := s.bold(e.What) + why
		switch {
		case e.IsTraceOnly():
			head, summary = head+"  ", s.dim(e.What+why)
		case e.Code == fleet.CodeNodeOffline, e.Code == fleet.CodeAlertStarted:
			summary = s.bad(e.What) + why
		case e.Code == fleet.CodeGroupHealth:
			summary = e.What + s.dim(why)
		}
		if _, err := fmt.Fprintln(w, s.dim(e.At.In(zone).Format(stamp))+wrapNextTo(head, summary, s)); err != nil {
			return err
		}
	}
	return nil
}

// wrapNextTo wraps summary next to head, or below it if space is short. Piped output is not wrapped.
func wrapNextTo(head, summary string, s Style) string {
	const least, below = 40, 4
	head, summary = terminal.Line(head), terminal.Line(summary)
	if s.Width <= 0 {
		return head + summary
	}
	indent, begin := len(stamp)+len(head), head
	if s.Width-indent < least {
		indent, begin = below, strings.TrimRight(head, " ")+"\n"+strings.Repeat(" ", below)
	}
	wrapped := text.WrapSoft(summary, s.remainingWidth(indent))
	return begin + strings.ReplaceAll(wrapped, "\n", "\n"+strings.Repeat(" ", indent))
}

// stamp is the time layout for events.
const stamp = "2006-01-02 15:04:05.000"

// Audit writes the audit log, oldest first. It marks entries that no coordinator witnessed.
func Audit(w io.Writer, entries []fleet.Audit, zone *time.Location, s Style) error {
	if len(entries) == 0 {
		_, err := fmt.Fprintln(w, "no matching audit log entries")
		return err
	}
	t, reported := newTable(s, "when", "who", "from", "via", "what"), false
	for _, a := range entries {
		via := a.Via
		if a.Witness == "" {
			via, reported = via+"*", true
		}
		t.AppendRow(table.Row{a.At.In(zone).Format(time.DateTime), a.Who, a.From, via, s.bold(a.Command())})
		detail := func(line string) { t.AppendRow(table.Row{"", "", "", "", line}) }
		if a.Plan != "" {
			detail("plan " + a.Plan)
		}
		for _, line := range a.Changes {
			detail("  " + line)
		}
		if len(a.Operations) > 0 {
			detail(s.dim("operation " + strings.Join(a.Operations, " ")))
		}
	}
	if err := write(w, "", t); err != nil || !reported {
		return err
	}
	_, err := fmt.Fprintln(w, s.dim("* reported by the command itself; not verified by a coordinator"))
	return err
}

// Replay writes a failover's summary, its timeline and the gaps in the evidence.
func Replay(w io.Writer, r replay.Replay, zone *time.Location, s Style) error {
	var b strings.Builder
	hang := func(head, words string) {
		for line := range strings.Lines(paragraph(words, s.remainingWidth(len(head)))) {
			fmt.Fprintln(&b, head+strings.TrimSpace(line))
			head = strings.Repeat(" ", len(head))
		}
	}
	fmt.Fprintf(&b, "%s  %s\n", s.bold(r.Title()), s.dim(r.Began.In(zone).Format(stamp)))
	for _, f := range r.Summary {
		if head := fmt.Sprintf("  %-9s", f.About); f.About == replay.AboutRestore { // a wrapped command cannot be copied
			fmt.Fprintln(&b, head+terminal.Line(f.Text))
		} else {
			hang(head, f.Text)
		}
	}
	t := newTable(s, "after", "where", "what", "event")
	t.SetColumnConfigs([]table.ColumnConfig{{Number: 1, Align: text.AlignRight, AlignHeader: text.AlignRight}, {Number: 3, WidthMax: s.remainingWidth(56), WidthMaxEnforcer: text.WrapSoft}})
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

// Outages writes one line per outage, and below it the writes that were lost.
func Outages(w io.Writer, list []replay.Outage, zone *time.Location, s Style) error {
	t := newTable(s, "outage", "at", "no writes for", "healthy after", "failover", "cause")
	for _, o := range list {
		state, healthy := string(o.State), ""
		if o.Shard > 0 {
			state = fmt.Sprintf("shard %d %s", o.Shard, state)
		}
		if o.Ongoing {
			healthy = "not yet"
		} else if !o.Healthy.IsZero() {
			healthy = max(0, o.Healthy.Sub(o.Began)).Round(time.Second).String()
		}
		t.AppendRow(table.Row{state, o.Began.In(zone).Format(stamp), orDash(o.Lasted()), orDash(healthy), orDash(o.Failover), o.Cause})
		for _, d := range o.Discarded {
			t.AppendRow(table.Row{"", "", "", "", "", s.bad(fmt.Sprintf("%s lost about %d bytes of writes", d.Node, d.Bytes))})
		}
	}
	return writeLines(w, "", "\n"+t.Render())
}
