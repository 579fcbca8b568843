// Package picture keeps the newest picture of a fleet for those who look at it: the page and the
// metrics. Every coordinator can, whether it leads or not, and nothing is decided by it.
package picture

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Picture is a fleet at one moment. Nobody changes it.
type Picture struct {
	// Number is higher for a later one.
	Number uint64
	// World has the proxies, the leader and what Consul's checks miss, and no Services.
	World fleet.World
	// Groups are the verdicts on it, as `redfleet status` gives them, but for the check of the services.
	Groups []fleet.Assessment
	// Events are by their ids.
	Events map[string]fleet.Event
	// Said is when each agent last told something new, as far as it is known.
	Said map[string]time.Time
	// AsOf is when Consul was last known to agree; zero before its first answer. Away says why it does not answer now.
	AsOf time.Time
	Away string
}
