package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/alerts"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Alerts writes each alert with its first step. One that a node causes in several groups is written once.
func Alerts(w io.Writer, fleetName string, firing []fleet.Alert, s Style) error {
	if len(firing) == 0 {
		return writeLines(w, "", "no alert of fleet "+s.bold(fleetName)+" is firing")
	}
	var entries []string
	for _, a := range alerts.Merge(fleetName, firing) {
		head := s.warn(string(a.Severity))
		if a.Severity == fleet.SeverityCritical {
			head = s.bad(string(a.Severity))
		}
		head += "  " + s.bold(a.Name)
		if !a.Since.IsZero() {
			head += s.dim("  since " + a.Since.Local().Format(time.DateTime+" MST"))
		}
		body := paragraph(a.Summary, s.remainingWidth(2)) + "\n" + paragraph(s.dim("first step: ")+a.FirstStep, s.remainingWidth(2))
		entries = append(entries, head+strings.ReplaceAll("\n"+body, "\n", "\n  "))
	}
	_, err := fmt.Fprintln(w, strings.Join(entries, "\n\n"))
	return err
}

// statusAlerts writes the alerts below the groups, if there are any.
func statusAlerts(w io.Writer, st fleetstatus.Status, s Style) error {
	if len(st.Alerts) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return Alerts(w, st.Fleet, st.Alerts, s)
}
