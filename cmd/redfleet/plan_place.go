package main

import (
	"fmt"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/place"
)

// placed gives a spec whose groups all have their nodes by name.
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
