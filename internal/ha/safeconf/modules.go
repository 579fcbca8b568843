package safeconf

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ResyncWarning describes the promise of a synchronous group with on_replica_error = "resync".
const ResyncWarning = `on_replica_error = "resync" is a weaker promise: a replica confirms a write that it could not run, ` +
	"so that write is lost if the master fails before the replica has synced in full"

// ModuleWarning returns a warning if g's replicas would exit at a module's ordinary errors, or "".
func ModuleWarning(g fleet.GroupSpec) string {
	names := fleet.ModuleNames(g.Modules)
	i := slices.IndexFunc(names, func(name string) bool {
		return strings.Contains(strings.ToLower(name), "redisbloom") || strings.Contains(strings.ToLower(name), "rebloom")
	})
	if i < 0 || !g.IsSynchronous() || g.OnReplicaError == fleet.OnReplicaErrorResync {
		return ""
	}
	return "the module " + names[i] + " replicates some commands that fail, such as BF.ADD on a full filter; every " +
		"replica of a synchronous group then exits, and writes stop until one has synced in full; avoid those errors, " +
		`or accept a weaker promise with on_replica_error = "resync"`
}
