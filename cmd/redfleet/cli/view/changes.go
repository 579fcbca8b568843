package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

// reasonWidth is the width at which reasons are wrapped.
const reasonWidth = 70

// Changes writes a plan's changes and their effect on clients.
func Changes(w io.Writer, p specdiff.Saved, s Style) error {
	if err := changeLines(w, p, s); err != nil {
		return err
	}
	return writeDrift(w, p.ByHand, s)
}

func changeLines(w io.Writer, p specdiff.Saved, s Style) error {
	if len(p.Lines) == 0 {
		summary := "already has this spec; nothing to change"
		if p.Changes {
			summary = "will use this spec; no group changes"
		}
		_, err := fmt.Fprintf(w, "fleet %s %s\n", s.bold(p.Fleet), summary)
		return err
	}
	t := newTable(s, "group", "nodes", "change", "effect", "why")
	wrap(t, reasonWidth, 5)
	for _, l := range p.Lines {
		t.AppendRow(table.Row{l.Group, strings.Join(l.Nodes, " "), l.Change(), effect(l.Effect, s), l.Reason})
	}
	if _, err := fmt.Fprintf(w, "fleet %s\n", s.bold(p.Fleet)); err != nil {
		return err
	}
	if err := write(w, "  ", t); err != nil {
		return err
	}
	if err := Placement(w, p.Placement, s); err != nil {
		return err
	}
	if err := levels(w, p.Levels); err != nil {
		return err
	}
	return waitingFor(w, p.WaitsFor, s)
}

// levels writes the durability levels that were chosen for new groups.
func levels(w io.Writer, choices []fleet.LevelChoice) error {
	for _, text := range fleet.DescribeLevels(choices) {
		if _, err := fmt.Fprintln(w, text); err != nil {
			return err
		}
	}
	return nil
}

func effect(e specdiff.Effect, s Style) string {
	switch e {
	case specdiff.Live:
		return s.good(string(e))
	case specdiff.Refused:
		return s.bad(string(e))
	}
	return s.warn(string(e))
}

// Diff writes the differences between two specs.
func Diff(w io.Writer, lines []specdiff.Line, s Style) error {
	if len(lines) == 0 {
		_, err := fmt.Fprintln(w, "no difference")
		return err
	}
	t := newTable(s, "group", "change")
	for _, l := range lines {
		t.AppendRow(table.Row{l.Group, l.Change()})
	}
	return write(w, "", t)
}

// Revisions writes the spec revisions and their changes, oldest first.
func Revisions(w io.Writer, list []revisions.Revision, zone *time.Location, s Style) error {
	t := newTable(s, "revision", "when", "who", "command", "what")
	wrap(t, reasonWidth, 5)
	for _, r := range list {
		when := ""
		if !r.At.IsZero() {
			when = r.At.In(zone).Format(time.DateTime)
		}
		what := changesOf(r)
		t.AppendRow(table.Row{r.Number, orDash(when), orDash(r.By), orDash(r.Command), what[0]})
		for _, line := range what[1:] {
			t.AppendRow(table.Row{"", "", "", "", line})
		}
	}
	return write(w, "", t)
}

// changesOf returns a line for each change of a revision, or its summary if the values are no longer known.
func changesOf(r revisions.Revision) (lines []string) {
	if len(r.Changes) == 0 {
		return []string{r.Summary}
	}
	for _, c := range r.Changes {
		if c.Key == "" {
			lines = append(lines, c.Group+" "+c.To)
		} else {
			lines = append(lines, fmt.Sprintf("%s %s: %s → %s", c.Group, c.Key, c.From, c.To))
		}
	}
	if r.More > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", r.More))
	}
	return lines
}

// writeDrift writes the configuration drift of servers and sentinels.
func writeDrift(w io.Writer, all []specdiff.ManualChange, s Style) error {
	if len(all) == 0 {
		return nil
	}
	t := newTable(s, "group", "node", "kind", "setting", "actual", "expected", "action")
	wrap(t, reasonWidth, 7)
	for _, h := range all {
		t.AppendRow(table.Row{h.Group, h.Node, h.Kind, h.Name, orDash(h.Is), orDash(h.Want), h.Then})
	}
	if _, err := fmt.Fprintln(w, s.warn("changed manually")); err != nil {
		return err
	}
	return write(w, "  ", t)
}

// Placement writes why each node was chosen, for the placed groups whose nodes change.
func Placement(w io.Writer, choices []fleet.Choice, s Style) error {
	changes := map[string]bool{}
	for _, c := range choices {
		changes[c.Group] = changes[c.Group] || c.Does != fleet.PlacementKeep
	}
	t := newTable(s, "group", "node", "zone", "placement", "why")
	wrap(t, reasonWidth, 5)
	for _, c := range choices {
		if changes[c.Group] {
			t.AppendRow(table.Row{c.Group, c.Node, orDash(c.Zone), c.Does, c.Reason})
		}
	}
	if t.Length() == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return write(w, "  ", t)
}
