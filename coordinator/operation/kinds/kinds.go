// Package kinds lists the operation kinds.
//
// Of the operations on one group, those that have started go first, and then the oldest. Group
// removals, live settings changes and switchovers are short, and suspend the others. A node
// replacement or rollout takes over from an earlier one, which may be waiting for a dead node. Drain,
// undrain and password rotation do not queue, to avoid deadlocks. queue.go in package operation has
// the exceptions.
package kinds

import (
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/cutover"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/resync"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/operation/settings"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/coordinator/operation/site"
	"github.com/redfleet/redfleet/coordinator/operation/tls"
	"github.com/redfleet/redfleet/internal/fleet"
)

// All returns the kinds that this release supports.
func All() operation.Kinds {
	return slices.Concat(removal.Kinds(), drain.Kinds(), datacopy.Kinds(), scaling.Kinds(), rotation.Kinds(), rotation.CertificateKinds(), operation.Kinds{repair.Kind(), shardfailover.Kind(), tls.Kind()},
		operation.Kinds{removal.Purge(), failover.Kind(), settings.Kind(), rollout.Kind(), replace.Kind(), replace.Reshape(), adoption.Kind(), adoption.Unshare()},
		operation.Kinds{site.Kind(), site.ClusterKind(), resync.Kind(), cutover.Kind()})
}

// ResyncRefusal returns why the replica that op names cannot be taken down for a full sync now, or "".
func ResyncRefusal(state fleet.State, op fleet.Operation) string { return resync.Refusal(state, op) }
