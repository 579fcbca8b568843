package main

import (
	"fmt"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/place"
)

// placed resolves automatic placement, so that every group lists its nodes.
func placed(s fleet.Spec, now fleet.World) (fleet.Spec, []fleet.Choice, error) {
	s, choices, err := place.Spec(s, now, func(group string) string {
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
