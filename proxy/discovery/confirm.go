package discovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

const (
	// confirmInterval is the shortest time between two rounds of polls that renew a cluster's write leases.
	confirmInterval = 200 * time.Millisecond
	// viewAgePerNode scales the time for which a server's view is reused with the size of the cluster.
	viewAgePerNode = 100 * time.Millisecond
)

// witnessCache is a server's last view of its cluster. CLUSTER NODES grows with the cluster, so it is read again only
// if the server's summary has changed, or at expiresAt.
type witnessCache struct {
	witness   routing.Witness
	summary   string
	expiresAt time.Time
}

// readWitness updates the server's view. If a query fails, the view keeps its earlier time.
func (po *poller) readWitness(ctx context.Context) {
	sentAt := time.Now()
	summary, err := po.server.ClusterSummary(ctx)
	if err != nil {
		return
	}
	if summary == po.cache.summary && sentAt.Before(po.cache.expiresAt) {
		po.cache.witness.SentAt = sentAt
	} else if view, serves, err := po.server.Cluster(ctx); err == nil {
		po.cache = witnessCache{witness: routing.NewWitness(view, serves, sentAt), summary: summary,
			expiresAt: sentAt.Add(viewAgePerNode * time.Duration(len(view.Nodes)))}
	}
}

// applyLeases passes a cluster's write leases to the route, and logs when writes are held and when they resume.
func (w *Watcher) applyLeases(leases routing.Leases) {
	switch held, was := len(leases.Held) > 0, len(w.leases.Held) > 0; {
	case held && !was:
		w.Log.WithField("masters", leases.Held).Warn("holding writes: " + relay.NotConfirmed)
	case was && !held:
		w.Log.WithField("masters", w.leases.Held).Info("no longer holding writes for a confirmation")
	}
	w.leases, w.route.Leases = leases, leases.Until
	if len(leases.Held) > 0 {
		w.route.Why = cmp.Or(w.route.Why, "writes to "+leases.Held[0].String()+" are held: "+relay.NotConfirmed)
	}
}

// confirmers returns the servers to poll now so that the write leases are renewed: a majority of the masters, or all
// servers if the last round has not renewed the lease on a master that responds.
func (w *Watcher) confirmers(now time.Time) []fleet.Addr {
	last := w.confirmedAt
	if len(w.leases.Until) == 0 || now.Sub(last) < confirmInterval {
		return nil
	}
	w.confirmedAt = now
	if slices.ContainsFunc(w.route.Shards, func(sh relay.Shard) bool {
		until, needed := w.leases.Until[sh.Master]
		return needed && until.Before(last.Add(routing.Lease))
	}) {
		return w.slotMap.members
	}
	return w.leases.Quorum
}
