package view

import (
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/fleet"
)

// backupStatus returns the backup lines of `status`.
func backupStatus(b fleet.BackupStatus, s Style) string {
	ago := func(t time.Time) string { return Age(b.Now.Sub(t)) + " ago" }
	var said []string
	switch {
	case b.Since.IsZero():
		said = append(said, "no coordinator has checked the store yet")
	case b.Last == nil:
		said = append(said, "none known")
	case b.Proven == nil:
		said = append(said, "last "+ago(b.Last.At), "none verified")
	case b.Proven.ID == b.Last.ID:
		said = append(said, "last "+ago(b.Last.At), "verified")
	default:
		said = append(said, "last "+ago(b.Last.At), "last verified backup "+ago(b.Proven.At))
	}
	if b.Followed {
		said = append(said, "log streaming")
	} else if !b.LogUntil.IsZero() {
		said = append(said, s.warn("log stopped "+ago(b.LogUntil)))
	}
	schedule := "no schedule"
	if b.Every > 0 {
		schedule = "every " + b.Every.String()
	}
	head := "backups: "
	if b.Late {
		head = s.bad("backups are late") + ": "
	}
	lines := head + strings.Join(said, ", ") + s.dim("; "+schedule+", to "+b.To)
	if b.Error != "" {
		for line := range strings.Lines(text.WrapSoft(s.warn("failing")+" for "+Age(b.Now.Sub(b.Failing))+": "+b.Error, s.room(4))) {
			lines += "\n  " + strings.TrimSpace(line)
		}
	}
	return lines
}
