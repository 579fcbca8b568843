package discovery

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// nodeTimeout returns the cluster's node timeout. The route of an earlier release lacks it.
func (w *Watcher) nodeTimeout() time.Duration {
	return cmp.Or(w.group.NodeTimeout, fleet.DefaultNodeTimeout).Std()
}
