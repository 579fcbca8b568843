package inspect

import (
	"slices"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
)

// WarnOfEngineBugs warns if a known engine bug can make the copies of the groups differ, or of any if none is named.
func WarnOfEngineBugs(s *admin.Session, state fleet.State, groups ...string) {
	parts := state.Parts()
	for _, group := range parts.Groups() {
		if len(groups) > 0 && !slices.Contains(groups, group) {
			continue
		}
		for _, text := range parts.Of(group).EngineBugWarnings(group) {
			s.Progressf("warning: group %s: %s", group, text)
		}
	}
}

// WarnOfEngineBugsOn is WarnOfEngineBugs for the groups that have a master on node.
func WarnOfEngineBugsOn(s *admin.Session, state fleet.State, node string) {
	var groups []string
	for _, in := range state.Reports[node].Report.Instances {
		if in.Redis != nil && in.Redis.Role == fleet.RoleMaster {
			groups = append(groups, in.Group)
		}
	}
	if len(groups) > 0 {
		WarnOfEngineBugs(s, state, groups...)
	}
}
