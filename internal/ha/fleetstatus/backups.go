package fleetstatus

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// CheckBackups passes when the store has a backup or is writable, backups are not late, and the
// schedule has no error. Listed for groups with a backup schedule.
// See: docs/operations/troubleshooting.md#backups-fail-or-are-late
const CheckBackups = "backups"

// WithBackups adds the check of scheduled backups to each assessment. It is not part of the coordinator's own
// assessment, because an unreachable store must not block a failover, a drain or a rollout.
func WithBackups(groups []fleet.Assessment) []fleet.Assessment {
	groups = slices.Clone(groups)
	for i, a := range groups {
		if a.Backup != nil && a.Backup.Every > 0 {
			groups[i].Checks = append(slices.Clip(a.Checks), backupsCheck(a.Name, *a.Backup))
		}
	}
	return groups
}

func backupsCheck(group string, b fleet.BackupStatus) fleet.Check {
	c := fleet.Check{Name: CheckBackups, Group: group, Want: "backups are written to " + b.To + " on schedule"}
	switch {
	case b.Error != "":
		c.Seen = b.Error
	case b.Late:
		c.Seen = "backups are late; see redfleet status " + group
	case b.Last != nil:
		c.OK, c.Seen = true, "the last backup is "+b.Last.ID+" ("+b.State+")"
	case b.Writable:
		c.OK, c.Seen = true, "the store is writable; the first backup has not finished yet"
	default:
		c.Seen = "no coordinator has written to " + b.To + " yet"
	}
	return c
}
