package assess

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
)

// replicaErrorWarnings describes what a failed write costs a synchronous group, if that is not the usual promise.
func (v *view) replicaErrorWarnings() []string {
	if v.g.IsSynchronous() && v.g.OnReplicaError == fleet.OnReplicaErrorResync {
		return []string{safeconf.ResyncWarning}
	}
	if warning := safeconf.ModuleWarning(v.g); warning != "" {
		return []string{warning}
	}
	return nil
}
