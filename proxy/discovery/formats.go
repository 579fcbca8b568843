package discovery

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// nodeTimeout returns the cluster's node timeout. A route that was saved before 0.6.0 lacks it.
func (w *Watcher) nodeTimeout() time.Duration {
	return cmp.Or(w.group.NodeTimeout, fleet.DefaultNodeTimeout).Std()
}
