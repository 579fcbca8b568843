package fleetstatus

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestBackupsCheck(t *testing.T) {
	const every = fleet.Period(time.Hour)
	last := &fleet.BackupSummary{ID: "b1"}
	for name, c := range map[string]struct {
		status *fleet.BackupStatus
		ok     bool
		seen   string
	}{
		"no store":    {},
		"no schedule": {status: &fleet.BackupStatus{}},
		"none yet":    {status: &fleet.BackupStatus{Backups: fleet.Backups{Every: every}}, seen: "no coordinator has written"},
		"writable":    {status: &fleet.BackupStatus{Backups: fleet.Backups{Every: every, Writable: true}}, ok: true, seen: "first backup has not finished"},
		"failing":     {status: &fleet.BackupStatus{Backups: fleet.Backups{Every: every, Last: last, Error: "access denied"}}, seen: "access denied"},
		"late":        {status: &fleet.BackupStatus{Backups: fleet.Backups{Every: every, Last: last}, Late: true}, seen: "late"},
		"working":     {status: &fleet.BackupStatus{Backups: fleet.Backups{Every: every, Last: last}}, ok: true, seen: "b1"},
	} {
		groups := []fleet.Assessment{{Name: "main", Backup: c.status}}
		checks := WithBackups(groups)[0].Checks
		if len(groups[0].Checks) > 0 || (len(checks) > 0) != (c.seen != "") {
			t.Fatalf("%s: checks are %+v, and %+v in the original", name, checks, groups[0].Checks)
		}
		if c.seen != "" && (checks[0].OK != c.ok || !strings.Contains(checks[0].Seen, c.seen)) {
			t.Errorf("%s: %+v", name, checks[0])
		}
	}
}
