package lab

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// logOf returns the log path of a daemon.
func (l *Lab) logOf(name fleet.InstanceID) string {
	if name == devconsulUnit {
		return l.devconsul().Log
	}
	for i := range l.Plan.nodes() {
		for _, u := range l.daemons(i) {
			if u.Name == name {
				return u.Log
			}
		}
	}
	return ""
}

// lastLines returns the last n lines of text, indented.
func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return "  " + strings.Join(lines[max(0, len(lines)-n):], "\n  ")
}
