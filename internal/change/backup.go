package change

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// RemovesBackups begins the reason of a line that apply asks about.
const RemovesBackups = "backups that keep and keep_for do not cover are removed at once"

// onBackup notes changes of the backups, which the coordinator reads from the spec: they need no operation. It gives next without them.
func (p *Plan) onBackup(old, next fleet.GroupSpec) fleet.GroupSpec {
	for _, l := range Diff(fleet.GroupSpec{Backup: old.Backup}, fleet.GroupSpec{Backup: next.Backup}) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the coordinator goes by it from now on"
		switch {
		case next.Backup.To == "":
			l.Reason = "no more backups are made; those in the store stay"
		case removes(l.Key, old.Backup, next.Backup):
			l.Reason = RemovesBackups
		}
		if l.Key == "backup.to" && l.From != "" && next.Backup.To != "" {
			l.Reason += "; those in the old store stay there, and no longer count"
		}
		p.policies, p.Restated = append(p.policies, l), true
	}
	next.Backup = old.Backup
	return next
}

// BackupLines are the changes of a group's backups, or of all where none is named.
func (p Plan) BackupLines(group string) (lines []Line) {
	for _, l := range p.policies {
		if (group == "" || l.Group == group) && strings.HasPrefix(l.Key, "backup.") {
			lines = append(lines, l)
		}
	}
	return lines
}

// removes: by this key less is kept than before, or retention begins.
func removes(key string, old, next fleet.BackupSpec) bool {
	switch {
	case next.Interval() == 0:
		return false
	case old.To != next.To: // it can hold backups that commands have made
		return key == "backup.to"
	case old.Interval() == 0:
		return key == "backup.every" || key == "backup.at"
	}
	count, age := old.Retention()
	nextCount, nextAge := next.Retention()
	return strings.HasPrefix(key, "backup.keep") && (nextCount < count || nextAge < age)
}
