package specdiff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// LostProtection describes how a plan makes serving groups keep fewer writes through a failure. Changes of TLS and of
// backups have their own lines.
func (p Plan) LostProtection() (losses []string) {
	for _, s := range p.Set {
		if s.forms {
			continue
		}
		for _, loss := range weakerSettings(s.was, s.Group.WithDurability()) {
			losses = append(losses, "Group "+s.Group.Name+": "+loss+".")
		}
	}
	for _, r := range p.Reshape {
		if r.Was.OnIsolation == "" && r.Group.OnIsolation == fleet.OnIsolationContinue {
			losses = append(losses, "Group "+r.Group.Name+": a master that is cut off will keep acknowledging writes, which are then lost.")
		}
		if r.Was.OnReplicaError == "" && r.Group.OnReplicaError == fleet.OnReplicaErrorResync {
			losses = append(losses, "Group "+r.Group.Name+": a replica will acknowledge writes that it could not run.")
		}
	}
	return losses
}

// weakerSettings compares the directives of a group before and after a change.
func weakerSettings(was, next fleet.Directives) (losses []string) {
	if from, to := was.Level(), next.Level(); to.Below(from) {
		losses = append(losses, fmt.Sprintf("durability goes down from %s to %s, so a failure can lose more acknowledged writes", from, to))
	}
	switch {
	case was.Persistent() && !next.Persistent() && next.Saves():
		losses = append(losses, "the AOF is turned off, so a restart of all servers loses the writes since the last snapshot")
	case (was.Persistent() || was.Saves()) && !next.Persistent() && !next.Saves():
		losses = append(losses, "neither an AOF nor snapshots remain, so a restart of all servers loses all data")
	case len(losses) == 0 && next.Persistent() && was.Persistent() && fsyncRank(next) < fsyncRank(was):
		losses = append(losses, "the AOF is synced less often, so a power failure can lose more acknowledged writes")
	}
	return losses
}

// fsyncRank orders the values of appendfsync from the weakest to the strongest.
func fsyncRank(config fleet.Directives) int {
	policy := strings.ToLower(config.Value("appendfsync"))
	if policy == "" {
		policy = "everysec"
	}
	return slices.Index([]string{"no", "everysec", "always"}, policy)
}
