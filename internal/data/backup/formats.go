package backup

import (
	"cmp"
	"strings"
)

// groupFleets maps the IDs of groups to those of their fleets.
type groupFleets map[string]string

func fleetsOfGroups(backups []Entry) groupFleets {
	fleets := groupFleets{}
	for _, e := range backups {
		if m := e.Manifest; m != nil && m.FleetID != "" {
			fleets[m.GroupID] = m.FleetID
		}
	}
	return fleets
}

// of returns the ID of the fleet that took a backup, or "". A manifest up to 0.3.0 names only the group, whose other
// backups may name the fleet.
func (fleets groupFleets) of(m *Manifest) string { return cmp.Or(m.FleetID, fleets[m.GroupID]) }

// countMismatchV020 is CountMismatch in the verification results of 0.2.0.
const countMismatchV020 = "its keys are not those that were counted when it was taken"

// isCountMismatch reports whether the Problem of a stored verification result is CountMismatch.
func isCountMismatch(problem string) bool {
	return strings.Contains(problem, CountMismatch) || strings.Contains(problem, countMismatchV020)
}
