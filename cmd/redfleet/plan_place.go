package main

import (
	"fmt"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/config/placement"
	"github.com/redfleet/redfleet/internal/fleet"
)

// placed resolves automatic placement, so that every group lists its nodes.
func placed(s fleet.Spec, now fleet.World) (fleet.Spec, []fleet.Choice, error) {
	s, choices, err := placement.Spec(s, now, func(group string) string {
		if master := assess.Group(now, group).Master; master != nil {
			return master.Node
		}
		return ""
	})
	if err != nil {
		return s, nil, fmt.Errorf("nothing was changed: %w", err)
	}
	return s, choices, nil
}
