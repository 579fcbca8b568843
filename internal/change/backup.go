package change

import "github.com/redfleet/redfleet/internal/fleet"

// onBackup notes changes of the backups, which the coordinator reads from the spec: they need no operation. It gives next without them.
func (p *Plan) onBackup(old, next fleet.GroupSpec) fleet.GroupSpec {
	for _, l := range Diff(fleet.GroupSpec{Backup: old.Backup}, fleet.GroupSpec{Backup: next.Backup}) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the coordinator goes by it from now on"
		switch {
		case next.Backup.To == "":
			l.Reason = "no more backups are made; those in the store stay"
		case l.Key == "backup.to" && l.From != "":
			l.Reason = "the backups in the old store stay there, and no longer count"
		case (l.Key == "backup.keep" || l.Key == "backup.keep_for") && keepsLess(old.Backup, next.Backup):
			l.Reason = "backups beyond that are removed at once"
		}
		p.policies, p.Restated = append(p.policies, l), true
	}
	next.Backup = old.Backup
	return next
}

func keepsLess(old, next fleet.BackupSpec) bool {
	count, age := old.Retention()
	nextCount, nextAge := next.Retention()
	return old.To == next.To && next.Interval() > 0 && (nextCount < count || nextAge < age)
}
