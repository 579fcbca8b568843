package api

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func TestFailedChecksIncludeBinariesAndBackups(t *testing.T) {
	p := fleetSnapshot("shop", &snapshot.Snapshot{AsOf: time.Unix(1, 0),
		State:  fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Alive: true, Report: fleet.Report{DeletedBinary: []string{"redfleet-agent"}}}}},
		Groups: []fleet.Assessment{{Name: "main", Backup: &fleet.BackupStatus{Backups: fleet.Backups{Every: fleet.Period(time.Hour), Error: "access denied"}}}}})
	for name, failed := range map[string][]fleet.Check{fleetstatus.CheckBinaries: p.Fleet.Failed, fleetstatus.CheckBackups: p.Groups["main"].Failed} {
		if !slices.ContainsFunc(failed, func(c fleet.Check) bool { return c.Name == name }) {
			t.Errorf("%s is missing in %+v", name, failed)
		}
	}
}
