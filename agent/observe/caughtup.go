package observe

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/redis"
)

// caughtUpWithin is the lag in bytes at which a replica becomes promotable. It far exceeds what a
// busy master writes between the two queries.
const caughtUpWithin = 1 << 20

// caughtUp reports whether a connected replica has its master's replication ID and is within
// caughtUpWithin of its offset (hazard S19). It is false for a chained replica.
func (s *instanceState) caughtUp(ctx context.Context, replica redis.Info) bool {
	master, err := s.queryMaster(ctx, replica.Master, queryTimeout)
	return err == nil && master.Role == fleet.RoleMaster && master.ReplID == replica.ReplID &&
		master.Offset-replica.Offset <= caughtUpWithin
}

// queryMaster observes a replica's master on a new connection.
func (s *instanceState) queryMaster(ctx context.Context, at fleet.Addr, timeout time.Duration) (redis.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := s.via.Server(at, s.password.Reveal())
	defer c.Close()
	return c.Observe(ctx)
}

// keyCheck holds a replica's key count at the last poll, and the last comparison with its master's.
type keyCheck struct {
	count      int64
	comparedAt time.Time
	lacking    bool
}

// lacksKeys reports whether a replica is at its master's offset with less than half its keys, as
// after a direct FLUSHALL. It queries the master once a minute, or immediately if most keys have
// just disappeared.
func (o *Observer) lacksKeys(ctx context.Context, s *instanceState, info *redis.Info) bool {
	before, fell := s.keys.count, 2*info.Keys < s.keys.count
	s.keys.count = info.Keys
	if info.Role != fleet.RoleReplica || !info.LinkUp || info.Loading {
		s.keys.lacking = false
		return false
	}
	if !fell && !s.keys.lacking && o.Now().Sub(s.keys.comparedAt) < rewriteInterval {
		return false
	}
	s.keys.comparedAt = o.Now()
	master, err := s.queryMaster(ctx, info.Master, max(queryTimeout, o.timeout))
	if err != nil {
		s.keys.count = before // so that a drop is checked again at the next poll
		return s.keys.lacking
	}
	if 2*info.Keys >= master.Keys {
		s.keys.lacking = false
		return false
	}
	after, err := s.server.Observe(ctx) // bracket the master's offset, which moves under load
	sameHistory := err == nil && master.Role == fleet.RoleMaster && master.ReplID == info.ReplID && after.ReplID == info.ReplID
	samePosition := sameHistory && info.Offset <= master.Offset && master.Offset <= after.Offset
	s.keys.lacking = s.keys.lacking || samePosition && 2*after.Keys < master.Keys
	if !s.keys.lacking { // the replica lagged, if only by a hello: retry at the next poll
		s.keys.comparedAt = time.Time{}
	}
	return s.keys.lacking
}

// cutOff reports whether a replica's link is down although its master responds, as when its engine
// cannot read the master's data.
func (o *Observer) cutOff(ctx context.Context, g fleet.InstanceGoal, state *instanceState, info redis.Info) bool {
	if info.Role != fleet.RoleReplica || info.LinkUp {
		return false
	}
	return slices.ContainsFunc(queryServers(ctx, state.via, g, state.password.Reveal()), func(s fence.ServerView) bool {
		return s.Addr == info.Master && s.Role == fleet.RoleMaster
	})
}

// fileLineage returns the replication ID in a running server's data files, or "". Files without
// keys count too, because later appends keep the same header.
func (o *Observer) fileLineage(g fleet.InstanceGoal) string {
	files, err := rdb.Inspect(apply.Dir(o.DataDir, g.ID), rdb.DefaultNames())
	if err != nil {
		return ""
	}
	return files.Aux.ReplID
}
