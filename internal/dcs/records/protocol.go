package records

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// formatFor returns the format in which rec is stored: the oldest supported protocol that knows all its keys. An older
// program then rejects the spec, instead of ignoring a key and erasing it with its next write. reason names the key
// that raised the format, if any.
func formatFor(rec fleet.SpecRecord) (format int, reason string) {
	format = fleet.OldestProtocol
	for _, g := range rec.Spec.Groups {
		for g.NewerKey(format) != "" {
			reason = "group " + g.Name + " has " + g.NewerKey(format)
			format++
		}
	}
	return format, reason
}

// checkLeader returns an error if the leader could not read a spec of the given format.
func checkLeader(lease consul.Entry, format int, reason string) error {
	switch {
	case isOlderLeader(lease, fleet.OldestProtocol):
		return fmt.Errorf("the leader, coordinator %s, runs a release before 0.6.0; nothing was changed; "+
			"upgrade the fleet to 0.6.0 first", lease.Value)
	case isOlderLeader(lease, format):
		return fmt.Errorf("%s, which the leader, coordinator %s, is too old to support; "+
			"nothing was changed; upgrade all coordinators first", reason, lease.Value)
	}
	return nil
}

// isOlderLeader reports whether the lease is held by a coordinator that cannot read a format.
func isOlderLeader(lease consul.Entry, format int) bool {
	return lease.Session != "" && lease.Flags < uint64(format)
}

// noteOlderLeader reports a leader that has halted because it cannot read the spec. This happens when a coordinator
// that was not upgraded takes over.
func noteOlderLeader(state *fleet.State, keys fleet.Keys, entries []consul.Entry, format int) {
	for _, e := range entries {
		if e.Key == keys.Lease() && isOlderLeader(e, format) {
			state.Problems[e.Key] = fmt.Sprintf("the leader, coordinator %s, is too old to read the spec and makes no changes; "+
				"upgrade or stop it", e.Value)
		}
	}
}
