package inspect

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/alerts"
	"github.com/redfleet/redfleet/internal/fleet"
)

// AlertList is the JSON of `alerts`.
type AlertList struct {
	Fleet string `json:"fleet"`
	// Alerts lists the alerts that are firing, the most urgent first.
	Alerts []fleet.Alert `json:"alerts"`
}

// AlertsRequest is the request of [Alerts].
type AlertsRequest struct {
	Group string `arg:"group,optional"`
}

// Alerts returns the alerts that are firing.
func Alerts(ctx context.Context, c *admin.Client, r AlertsRequest, ui admin.UI) (_ *AlertList, err error) {
	s := c.Begin("alerts", ui)
	defer s.End(&err)
	state, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	return &AlertList{Fleet: state.Name, Alerts: append([]fleet.Alert{}, firingAlerts(state.WithProxies(), r.Group)...)}, nil
}

// firingAlerts returns the alerts of one group and of the whole fleet, or all if group is empty.
func firingAlerts(state admin.State, group string) []fleet.Alert {
	return slices.DeleteFunc(alerts.Firing(state.Name, state.Records, state.Groups), func(a fleet.Alert) bool {
		return group != "" && a.Group != "" && a.Group != group
	})
}
