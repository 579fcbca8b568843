package discovery

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// siteCache is a replica's last answer to whether it is at a standby site.
type siteCache struct {
	standby bool
	// refused is set if the proxy may not ask. It then stops, to keep refusals out of the server's ACL log.
	refused bool
	askedAt time.Time
}

// atStandbySite reports whether a replica that does not hear from its master is at a standby site. The server knows
// that even if the group's record is outdated. After an error, the last answer stays.
func (po *poller) atStandbySite(ctx context.Context, in redis.Info) bool {
	if in.LinkUp && in.LinkIdle < fleet.MaxReplicaSilence/2 {
		return false
	}
	if c := &po.site; !c.refused && time.Since(c.askedAt) >= idleInterval {
		standby, err := po.server.AtStandbySite(ctx, po.key.group)
		c.askedAt, c.refused = time.Now(), redis.Refused(err) && !redis.Busy(err)
		if err == nil {
			c.standby = standby
		}
	}
	return po.site.standby
}

// logSilent logs each replica that the read port drops for having lost contact with its group.
func (w *Watcher) logSilent(silent []fleet.Addr) {
	for _, addr := range silent {
		if !slices.Contains(w.loggedSilent, addr) {
			w.Log.WithField("replica", addr).Warnf("the read port no longer uses a replica that has had no contact with "+
				"its group in the last %s; to allow stale reads, set serve_stale_reads in proxy.toml", fleet.MaxReplicaSilence)
		}
	}
	w.loggedSilent = silent
}
