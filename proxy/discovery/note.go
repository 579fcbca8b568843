package discovery

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
)

// noteResult is a master's own answer to whether its group is synchronous. The group's record can be outdated, because
// Consul was restored or is unreachable.
type noteResult struct {
	synchronous bool
	// refused is set if the proxy may not read notes, which it always may in a synchronous group.
	refused bool
	askedAt time.Time
}

// readNote reads a master's note. To keep refusals out of the server's ACL log, it asks again after one only if the
// server requires replicas, as every synchronous one does.
func (po *poller) readNote(ctx context.Context, in redis.Info) (noteResult, error) {
	r := noteResult{refused: po.previous.note.refused, askedAt: time.Now()}
	if po.key.cluster || in.Role != fleet.RoleMaster || r.refused && in.MinReplicas == 0 {
		return r, nil
	}
	note, err := po.server.Note(ctx)
	r.synchronous = note.HoldsReplies(in.RunID)
	if r.refused = redis.Refused(err) && !redis.Busy(err); r.refused {
		return r, nil
	}
	return r, err
}

// applyNote copies the master's answer to the route. Without a master, the last answer stays.
func (w *Watcher) applyNote(master fleet.Addr) {
	for _, po := range w.pollers {
		if note := po.latest.note; po.key.kind == queryRole && po.key.addr == master {
			w.route.Synchronous, w.route.LevelKnownUntil = note.synchronous, note.askedAt.Add(insync.NoticeTime)
		}
	}
}
