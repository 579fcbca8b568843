package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/data/backup"
)

// Backup writes a summary of a completed backup.
func Backup(w io.Writer, m backup.Manifest, store string, took time.Duration) error {
	var sources []string
	for _, s := range m.Shards {
		sources = append(sources, s.Source.String())
	}
	stored, plain := m.Size()
	_, err := fmt.Fprintf(w, "backup %s of %s/%s saved to %s in %s\n  %s as of %s, %s (%s uncompressed), from %s\n", m.ID, m.Fleet, m.Group, store, Age(took),
		counted(int(m.Keys()), "key"), m.At.Format(time.RFC3339), Bytes(stored), Bytes(plain), strings.Join(sources, ", "))
	return err
}

// Backups writes a group's backups and point-in-time recovery ranges.
func Backups(w io.Writer, group, store string, l backup.Listing, now time.Time, s Style) error {
	if len(l.Backups) == 0 {
		_, err := fmt.Fprintf(w, "%s has no backup of %s\n", store, group)
		return err
	}
	t := newTable(s, "backup", "time", "age", "keys", "shards", "size", "engine", "state")
	var problems []string
	for _, e := range l.Backups {
		row := table.Row{e.ID, e.At.Format(time.RFC3339), Age(now.Sub(e.At)), "", "", Bytes(e.Size), "", "not verified"}
		if m := e.Manifest; m != nil {
			row[3], row[4], row[6] = fmt.Sprint(m.Keys()), fmt.Sprint(len(m.Shards)), m.Shards[0].Engine+" "+m.Shards[0].Version
		}
		switch {
		case e.Problem != "":
			row[7], problems = s.bad("unusable"), append(problems, e.Problem)
		case e.ProofProblem != "":
			row[7], problems = s.warn("verification unreadable"), append(problems, e.ProofProblem)
		case e.Proven():
			row[7] = s.good("verified " + Age(now.Sub(e.Proof.At)) + " ago")
		case e.Proof != nil:
			row[7], problems = s.bad("verification failed"), append(problems, e.ID+": "+e.Proof.Problem)
		}
		t.AppendRow(row)
	}
	if l.LogProblem != "" {
		problems = append(problems, l.LogProblem)
	}
	lines := append([]string{fmt.Sprintf("%s in %s", s.bold(group), store), t.Render()}, problems...)
	if len(l.Windows) == 0 {
		return writeLines(w, "", strings.Join(append(lines, "", "no backup log follows these backups, so point-in-time recovery is not available"), "\n"))
	}
	heading := "the log (" + Bytes(l.LogSize) + ") restores each second of this range"
	if len(l.Gaps) > 0 {
		heading = "the log (" + Bytes(l.LogSize) + ") has " + counted(len(l.Gaps), "gap") + " that cannot be restored"
	}
	ranges := newTable(s, "from", "to", "length", "state")
	add := func(span backup.Window, state string) {
		length := span.To.Sub(span.From) + time.Second
		ranges.AppendRow(table.Row{span.From.Format(time.RFC3339), span.To.Format(time.RFC3339), length.String(), state})
	}
	for i, span := range l.Windows {
		if add(span, s.good("restorable")); i < len(l.Gaps) {
			add(l.Gaps[i], s.bad("gap"))
		}
	}
	return writeLines(w, "", strings.Join(append(lines, "", heading, ranges.Render()), "\n"))
}
