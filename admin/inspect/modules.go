package inspect

import (
	"context"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/internal/fleet"
)

// warnOfForeignKeys warns of keys that modules have stored in the wrong shard of a cluster. It is not a check, because
// such data works until slots move, and because agents do not count keys by slot. It needs the fleet key.
func warnOfForeignKeys(ctx context.Context, s *admin.Session, now fleet.State, groups []string) {
	for _, name := range slices.Sorted(maps.Keys(now.Groups)) {
		selected := groups == nil || slices.Contains(groups, name)
		if !selected || now.Groups[name].Cluster == nil || !clusterjobs.HasModules(now, name) || admin.MovingSlots(now, name) != nil {
			continue
		}
		k, err := s.OpenClusterJobs(ctx, now, name)
		if err != nil {
			continue
		}
		found, _ := k.ForeignKeys(ctx) // the checks report unreachable masters
		k.Close()
		for _, text := range found {
			s.Progressf("warning: group %s: %s", name, text)
		}
	}
}
