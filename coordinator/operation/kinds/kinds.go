// Package kinds lists the operation kinds.
package kinds

import (
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/ladder"
	"github.com/redfleet/redfleet/coordinator/operation/promotion"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/operation/settings"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
)

// All returns the kinds that this release supports.
func All() operation.Kinds {
	return slices.Concat(removal.Kinds(), drain.Kinds(), datacopy.Kinds(), scaling.Kinds(), rotation.Kinds(), rotation.CertificateKinds(), operation.Kinds{repair.Kind(), shardfailover.Kind(), ladder.Kind()},
		operation.Kinds{removal.Purge(), failover.Kind(), settings.Kind(), rollout.Kind(), replace.Kind(), replace.Reshape(), adoption.Kind(), adoption.Unshare(), promotion.Kind()})
}
