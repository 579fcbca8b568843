package assess

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
)

// replicaErrorWarnings describes the settings with which a write can fail on a replica, or when an AOF is loaded.
func (v *view) replicaErrorWarnings() []string {
	warnings := []string{safeconf.ModuleWarning(v.g), v.fleetState.UndoneWrites(v.g).Warning()}
	if v.g.IsSynchronous() && v.g.OnReplicaError == fleet.OnReplicaErrorResync {
		warnings = append(warnings, safeconf.ResyncWarning)
	}
	return slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" })
}
