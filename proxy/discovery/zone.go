package discovery

import (
	"github.com/redfleet/redfleet/proxy/routing"
)

// SetZone sets the proxy's zone, which is "" if it is unknown.
func (w *Watcher) SetZone(zone string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.zone != zone {
		w.zone = zone
		w.Refresh()
	}
}

// applyZone marks the route's local servers and, if reads prefer them, chooses each shard's nearest servers.
func (w *Watcher) applyZone(f routing.Facts) {
	w.mu.Lock()
	zone := w.zone
	w.mu.Unlock()
	w.route.Local, w.route.Nearest = nil, nil
	if zone == "" {
		return
	}
	places := routing.PlacesOf(w.group, zone)
	w.route.Local = places.Local
	if !w.PreferLocalReads || !places.HasLocal() {
		return
	}
	shards := make([]routing.Shard, len(w.route.Shards))
	for i, sh := range w.route.Shards {
		shards[i] = routing.Shard(sh)
	}
	w.lags, w.route.Nearest = routing.Nearest(w.lags, f, places, shards)
}
