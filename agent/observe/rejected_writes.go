package observe

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// Clients keep writing to a replica if its READONLY errors rise in minRejections polls that span rejectionSpan, without
// a pause of rejectionPause. After a switchover, clients and load balancers find the new master in a few seconds.
const (
	minRejections  = 4
	rejectionSpan  = 20 * time.Second
	rejectionPause = time.Minute
)

// rejectedWrites follows the READONLY errors of one process.
type rejectedWrites struct {
	// count is the previous poll's total, if known is set.
	count int64
	known bool
	// rises is the number of polls, from first to last, in which it rose. They are several seconds apart.
	rises       int
	first, last time.Time
}

// persist records a poll, and reports whether clients keep writing to the replica.
func (r *rejectedWrites) persist(now time.Time, info *redis.Info) bool {
	count := info.ErrorCounts[redis.ReadOnlyCode]
	rose := r.known && count > r.count
	r.count, r.known = count, true
	if info.Role != fleet.RoleReplica || now.Sub(r.last) > rejectionPause {
		r.rises = 0
	}
	// A burst counts once, so that one late error does not turn that of a switchover into a warning.
	if rose && info.Role == fleet.RoleReplica && (r.rises == 0 || now.Sub(r.last) >= rejectionSpan/minRejections) {
		if r.rises == 0 {
			r.first = now
		}
		r.rises, r.last = r.rises+1, now
	}
	return r.rises >= minRejections && r.last.Sub(r.first) >= rejectionSpan
}
