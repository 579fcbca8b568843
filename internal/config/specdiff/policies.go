package specdiff

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// removesBackups is the reason of a line that enables or tightens retention.
const removesBackups = "backups not covered by keep and keep_for are deleted immediately"

const endsSchedule = "scheduled backups stop; existing backups stay in the store"

// onBackup records backup changes and returns next without them. They need no operation, since the
// coordinator reads them from the spec.
func (p *Plan) onBackup(old, next fleet.GroupSpec) fleet.GroupSpec {
	for _, l := range diffKeys(old, next, fleet.BackupKeys) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the coordinator applies it immediately"
		switch {
		case next.Backup.To == "":
			l.Reason, l.Destructive = endsSchedule, l.Key == "backup.to" && old.Backup.Interval() > 0
		case next.Backup.Interval() == 0 && (l.Key == "backup.every" || l.Key == "backup.at"):
			l.Reason, l.Destructive = endsSchedule, true
		case l.Key == "backup.log" && !next.Backup.Log:
			l.Reason, l.Destructive = "writes are no longer archived, so a restore loses those since the last backup", true
		case tightensRetention(l.Key, old.Backup, next.Backup):
			l.Reason, l.Destructive = removesBackups, true
		}
		if l.Key == "backup.to" && l.From != "" && next.Backup.To != "" {
			l.Reason += "; backups in the old store are kept but no longer tracked"
		}
		p.policies, p.Restated = append(p.policies, l), true
	}
	return next.WithKeysOf(old, fleet.BackupKeys)
}

// BackupLines returns a group's backup changes, or all if group is empty.
func (p Plan) BackupLines(group string) (lines []Line) {
	for _, l := range p.policies {
		if (group == "" || l.Group == group) && strings.HasPrefix(l.Key, "backup.") {
			lines = append(lines, l)
		}
	}
	return lines
}

// tightensRetention reports whether the change of key enables or tightens retention.
func tightensRetention(key string, old, next fleet.BackupSpec) bool {
	switch {
	case next.Interval() == 0:
		return false
	case old.To != next.To: // the new store may hold manual backups
		return key == "backup.to"
	case old.Interval() == 0:
		return key == "backup.every" || key == "backup.at"
	}
	count, age := old.Retention()
	nextCount, nextAge := next.Retention()
	if key == "backup.every" { // the same number of backups then covers less time
		return max(time.Duration(nextCount)*next.Interval(), nextAge) < max(time.Duration(count)*old.Interval(), age)
	}
	return strings.HasPrefix(key, "backup.keep") && (nextCount < count || nextAge < age)
}

// onCertificates records certificate changes, which the coordinator reads from the spec, and
// returns next without them.
func (p *Plan) onCertificates(old, next fleet.GroupSpec) fleet.GroupSpec {
	for _, l := range diffKeys(old, next, fleet.CertificateKeys) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the servers get new certificates"
		switch {
		case !next.UsesTLS():
			l.Reason = "takes effect once TLS is enabled"
		case l.Key == "certificates.names" && next.Topology == fleet.Sentinel && next.TLS == fleet.TLSOn:
			l.Reason += ", and the sentinels restart one at a time"
		}
		p.policies, p.Restated = append(p.policies, l), true
	}
	return next.WithKeysOf(old, fleet.CertificateKeys)
}

// OtherLines returns all changes to a group that Set, Reshape and Scale do not list.
func (p Plan) OtherLines(group string) []Line {
	return slices.DeleteFunc(slices.Concat(p.policies, p.TLS, p.restatedLines(group)), func(l Line) bool { return l.Group != group })
}

// restatedLines returns the changes to the stored spec that a running group already matches.
func (p Plan) restatedLines(group string) (lines []Line) {
	for _, g := range p.Keep {
		if g.Name == group && p.Restated && !p.Reshapes(group) && p.ScaleLines(group) == nil {
			old, _ := p.stored.Group(group)
			for _, l := range Diff(old, g) {
				l.Effect, l.Reason = Live, "only the spec changes: the running group already matches"
				lines = append(lines, l)
			}
		}
	}
	return lines
}
