// Package snapshot maintains a current snapshot of a fleet for the web UI and metrics. It runs on
// any coordinator, leader or not, and is never used for decisions.
package snapshot

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Snapshot is an immutable snapshot of a fleet.
type Snapshot struct {
	// Number increases with each snapshot.
	Number uint64
	// State includes the proxies, the leader and failing Consul checks, but not Services.
	State fleet.State
	// Groups are the assessments of `redfleet status`, without the services check.
	Groups []fleet.Assessment
	// Coordinators are the names of those that run Announce, sorted.
	Coordinators []string
	// Events is keyed by ID.
	Events map[string]fleet.Event
	// ReportChanged is when the content of each node's report last changed, if known.
	ReportChanged map[string]time.Time
	// AsOf is when Consul last confirmed the snapshot, or zero. Away is the error while Consul is
	// unavailable.
	AsOf time.Time
	Away string
	// Consul is the health of Consul's servers, or nil if it is unknown.
	Consul *fleet.ConsulHealth
}
