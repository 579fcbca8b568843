package evidence

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// outvotedFor is how long Sentinel waits for an announcement before it demotes a second master.
const outvotedFor = 8 * time.Second

// Outvoted applies Sentinel's own rule for demoting a second master. Sentinel cannot do so for a paused one, which blocks
// its connections. switchover.Replaced is quicker, but needs replication IDs that a restart of the successor erases.
// The zero value is ready to use.
type Outvoted struct {
	by    fleet.Addr
	since time.Time
}

// Observe returns the master that the one at self must follow, once a majority of the sentinels has named it for 8 s.
func (o *Outvoted) Observe(
	now time.Time, self fleet.Addr, servers []switchover.Server, sentinels []switchover.Sentinel,
) (by fleet.Member, yes bool) {
	for _, server := range servers {
		naming := slices.DeleteFunc(slices.Clone(sentinels), func(s switchover.Sentinel) bool {
			return s.Error != "" || s.Names != server.Addr
		})
		elected := len(naming) >= fleet.Majority(len(sentinels)) && !slices.ContainsFunc(sentinels, fence.FailsOver)
		if server.Addr == self || !elected || !switchover.IsMaster(server.Addr, servers) {
			continue
		}
		if o.by != server.Addr {
			*o = Outvoted{server.Addr, now}
		}
		return server.Member(), now.Sub(o.since) >= outvotedFor
	}
	*o = Outvoted{}
	return by, false
}
