package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Backup writes a summary of a completed backup.
func Backup(w io.Writer, m backup.Manifest, store string, took time.Duration) error {
	var sources []string
	for _, s := range m.Shards {
		sources = append(sources, s.Source.String())
	}
	stored, plain := m.Size()
	_, err := fmt.Fprintf(w, "backup %s of %s/%s saved to %s in %s\n  %s as of %s, %s (%s uncompressed), from %s\n", m.ID, m.Fleet, m.Group, store, Age(took),
		text.Count(int(m.Keys()), "key"), m.At.Format(time.RFC3339), text.Bytes(stored), text.Bytes(plain), strings.Join(sources, ", "))
	return err
}

// Backups writes a group's backups and point-in-time recovery ranges.
func Backups(w io.Writer, group, store string, l backup.Listing, now time.Time, s Style) error {
	if len(l.Backups) == 0 {
		return writeLines(w, "", store+" has no backup of "+group+"; create one with redfleet backup")
	}
	t := newTable(s, "backup", "time", "age", "keys", "shards", "size", "engine", "state")
	var problems, losses []string
	for _, e := range l.Backups {
		row := table.Row{e.ID, e.At.Format(time.RFC3339), Age(now.Sub(e.At)), "", "", text.Bytes(e.Size), "", "not verified"}
		if m := e.Manifest; m != nil {
			row[3], row[4], row[6] = fmt.Sprint(m.Keys()), fmt.Sprint(len(m.Shards)), m.Shards[0].Engine+" "+m.Shards[0].Version
		}
		switch {
		case e.Problem != "":
			row[7], problems = s.bad("unusable"), append(problems, e.Problem)
		case e.ProofProblem != "":
			row[7], problems = s.warn("verification unreadable"), append(problems, e.ProofProblem)
		case e.Verified():
			row[7] = s.good("verified " + Age(now.Sub(e.Proof.At)) + " ago")
		case e.Proof != nil:
			row[7], problems = s.bad("verification failed"), append(problems, e.ID+": "+e.Proof.Problem)
		}
		if e.Loss != nil {
			row[7] = fmt.Sprint(row[7], ", ", s.warn("before a loss"))
			losses = append(losses, fmt.Sprintf("%s is the last backup from before %s; it is kept until %s if keep is %d or more",
				e.ID, e.Loss, e.Loss.KeptUntil.UTC().Format(time.DateOnly), fleet.DefaultKeep))
		}
		t.AppendRow(row)
	}
	problems = append(problems, losses...)
	if l.LogProblem != "" {
		problems = append(problems, l.LogProblem)
	}
	if l.Warning != "" {
		problems = append(problems, s.warn("warning")+": "+l.Warning)
	}
	lines := append([]string{fmt.Sprintf("%s in %s", s.bold(group), store), t.Render()}, problems...)
	if len(l.Windows) == 0 {
		const none = "no point-in-time recovery range yet; with log = true in [group.backup], one appears within seconds"
		return writeLines(w, "", strings.Join(append(lines, "", none), "\n"))
	}
	heading := "the log (" + text.Bytes(l.LogSize) + ") allows point-in-time recovery to each second of this range"
	if len(l.Gaps) > 0 {
		heading = "the log (" + text.Bytes(l.LogSize) + ") has " + text.Count(len(l.Gaps), "gap") + " that cannot be restored"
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

// backupStatus returns the backup lines of `status`.
func backupStatus(b fleet.BackupStatus, s Style) string {
	ago := func(t time.Time) string { return Age(b.Now.Sub(t)) + " ago" }
	var summary []string
	switch {
	case b.Since.IsZero():
		summary = append(summary, "no coordinator has checked the store yet")
	case b.Last == nil:
		summary = append(summary, "none known")
	case b.Proven == nil:
		summary = append(summary, "last "+ago(b.Last.At), "none verified")
	case b.Proven.ID == b.Last.ID:
		summary = append(summary, "last "+ago(b.Last.At), "verified")
	default:
		summary = append(summary, "last "+ago(b.Last.At), "last verified backup "+ago(b.Proven.At))
	}
	if b.Followed {
		summary = append(summary, "log streaming")
	} else if !b.LogUntil.IsZero() {
		summary = append(summary, s.warn("log not streaming, last recovery point "+ago(b.LogUntil)))
	}
	schedule := "no schedule"
	if b.Every > 0 {
		schedule = "every " + b.Every.String()
	}
	head := "backups: "
	if b.Late {
		head = s.bad("backups are late") + ": "
	}
	lines := head + strings.Join(summary, ", ") + s.dim("; "+schedule+", to "+b.To)
	if b.Error != "" {
		for line := range strings.Lines(paragraph(s.warn("failing")+" for "+Age(b.Now.Sub(b.Failing))+": "+b.Error, s.remainingWidth(4))) {
			lines += "\n  " + strings.TrimSpace(line)
		}
	}
	return lines
}

// Exported lists the files of an export.
func Exported(w io.Writer, group string, e restore.Exported, s Style) error {
	t := newTable(s, "file", "slots", "keys", "size", "written by")
	for _, f := range e.Files {
		t.AppendRow(table.Row{f.Path, f.Slots.Brief(), fmt.Sprint(f.Keys), text.Bytes(f.Size), f.Engine + " " + f.Version})
	}
	at := e.At.UTC().Format(time.RFC3339)
	heading := fmt.Sprintf("exported %s as of %s, from backup %s", s.bold(group), at, e.Backup)
	return writeLines(w, "", heading+"\n"+t.Render())
}

// RestorePlan writes what a restore would load and discard. Times are in now's time zone.
func RestorePlan(w io.Writer, group string, p restore.Plan, now time.Time) {
	fmt.Fprintf(w, "%s: %s as of %s, %s ago\n", p.Source, keys(p.Keys), p.At.In(now.Location()).Format(restore.TimeLayout), Age(now.Sub(p.At)))
	for _, file := range p.Files {
		if len(p.Files) > 1 || file.Name != p.Source {
			fmt.Fprintf(w, "  %s: %s as of %s\n", file.Name, keys(file.Keys), file.At.In(now.Location()).Format(restore.TimeLayout))
		}
	}
	if p.Keys == 0 && p.Match == nil {
		fmt.Fprintln(w, "  warning: the source has no keys, so the group will be empty")
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(w, "  warning: %s\n", warning)
	}
	if p.Partial != "" {
		fmt.Fprintf(w, "  warning: the source has only partial data, because it was saved during %s\n", p.Partial)
	}
	if p.Unfinished != "" {
		fmt.Fprintf(w, "group %s is in the middle of %s\n", group, p.Unfinished)
	}
	if p.Match != nil {
		matchPlan(w, group, *p.Match)
		return
	}
	switch lost := p.Lost; {
	case lost.Any():
		fmt.Fprintf(w, "group %s has %s; changes made since that time would be lost:\n", group, keys(p.Held))
		if lost.Absent+lost.Changed > 0 {
			var some []string
			for _, k := range lost.Examples {
				some = append(some, k.String())
			}
			fmt.Fprintf(w, "  %s would be removed and %d reverted, such as %s\n", keys(lost.Absent), lost.Changed, strings.Join(some, ", "))
		}
		if len(lost.Functions) > 0 {
			fmt.Fprintf(w, "  these function libraries would be removed or reverted: %q\n", lost.Functions)
		}
	case p.Held > 0:
		fmt.Fprintf(w, "group %s has %s; nothing would be lost\n", group, keys(p.Held))
	default:
		fmt.Fprintf(w, "group %s is empty\n", group)
	}
	if missing := p.Keys - (p.Held - p.Lost.Absent); p.Held > 0 && missing > 0 {
		fmt.Fprintf(w, "  %s that the group lacks would be restored, unless expired\n", keys(missing))
	}
	if p.Writes > 0 {
		fmt.Fprintf(w, "  warning: clients are writing to the group (%s just now); --overwrite can lose their writes\n",
			text.Count(int(p.Writes), "change"))
	}
}

// Restored writes the result of a restore.
func Restored(w io.Writer, group string, r restore.Result, took time.Duration) {
	if r.Matched != nil {
		matchResult(w, group, r, took)
		return
	}
	fmt.Fprintf(w, "restored in %s: group %s has %s, and %s\n  compared: %s\n",
		Age(took), group, keys(r.Keys), restoredReplicas(r), r.Compared)
	if r.Compared.Uncompared > 0 {
		fmt.Fprintln(w, "  the keys that were not compared were copied, and exist with the same type and expiry")
	}
	if r.Expired > 0 {
		fmt.Fprintf(w, "  %s had already expired\n", keys(r.Expired))
	}
}

// restoredReplicas describes which replicas have the restored data.
func restoredReplicas(r restore.Result) string {
	switch {
	case r.Unconfirmed > 0:
		return fmt.Sprintf("the data has reached %d of %s\n  warning: %s did not answer or replicate; see redfleet status",
			r.Replicas, text.Count(r.Replicas+r.Unconfirmed, "replica"), text.Count(r.Unconfirmed, "server"))
	case r.Replicas == 0:
		return "no running replica"
	}
	return "its replicas are in sync"
}

func keys(n int64) string {
	if n == 1 {
		return "1 key"
	}
	return fmt.Sprintf("%d keys", n)
}
