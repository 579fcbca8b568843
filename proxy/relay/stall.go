package relay

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// progress records since when a link has been waiting for the same reply. Only cleanUp updates it, so it costs nothing
// per command.
type progress struct {
	// end identifies the oldest request, or is 0 if there is none.
	end   int
	since time.Time
}

func (p *progress) observe(oldest *request, now time.Time) {
	if oldest == nil {
		*p = progress{}
	} else if oldest.end != p.end {
		*p = progress{oldest.end, now}
	}
}

// Stalled returns a server on whose shared link clients have got no reply for at least limit. Blocking commands have
// dedicated links, and held replies are reported by the in-sync set.
func (r *Relay) Stalled(limit time.Duration) (server fleet.Addr, stalled bool) {
	r.call(func() {
		for _, l := range r.links.all() {
			waiting := l.owner == nil && l.ready && l.head != nil && l.head.end == l.progress.end
			if waiting && len(l.held.replies) == 0 && !l.held.paused && r.now.Sub(l.progress.since) >= limit {
				server, stalled = l.server.addr, true
				return
			}
		}
	})
	return server, stalled
}
