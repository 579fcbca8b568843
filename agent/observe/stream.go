package observe

import (
	"context"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// After a full sync, the engine lists a replica as online but withholds new writes until its next
// acknowledgement, up to a second later. They are lost if the master exits meanwhile. The replica's
// agent therefore triggers an acknowledgement, and the master's agent counts the replica as online
// only once it acknowledges an offset beyond the sync.

// pulseTimeout bounds the wait for replicas' acknowledgements.
const pulseTimeout = 300 * time.Millisecond

// notFed replaces redis.Online until a replica receives the replication stream.
const notFed = "waits for the stream"

// feed tracks which of a master's replicas receive the stream.
type feed struct {
	fullSyncs int64
	of        map[fleet.Addr]fed
}

// fed tracks one replica. from is the master's offset when the replica was first seen online, which
// only the stream can take it past.
type fed struct {
	from  int64
	begun bool
}

// note updates f, and reports whether a replica is new or a full sync has occurred.
func (f *feed) note(i *redis.Info) (fresh bool) {
	next := map[fleet.Addr]fed{}
	for _, r := range i.Replicas {
		if r.State != redis.Online {
			continue
		}
		now, known := f.of[r.Addr]
		if !known || i.FullSyncs != f.fullSyncs {
			now, fresh = fed{from: i.Offset}, true
		}
		now.begun = now.begun || next[r.Addr].begun || r.Offset > now.from
		next[r.Addr] = now
	}
	f.of, f.fullSyncs = next, i.FullSyncs
	return fresh
}

// silent reports whether nothing has been written since an unconfirmed replica connected.
func (f *feed) silent(offset int64) bool {
	for _, r := range f.of {
		if !r.begun && r.from >= offset {
			return true
		}
	}
	return false
}

// hide sets the state of unconfirmed replicas to notFed.
func (f *feed) hide(i *redis.Info) {
	for n, r := range i.Replicas {
		if r.State == redis.Online && !f.of[r.Addr].begun {
			i.Replicas[n].State = notFed
		}
	}
}

// fedReplicas leaves only the replicas that receive the stream marked online. In a serving group it
// waits for acknowledgements, so that a restarted agent does not miss healthy replicas.
func (o *Observer) fedReplicas(ctx context.Context, g fleet.InstanceGoal, w *watched, i *redis.Info) {
	fresh := w.feed.note(i)
	if w.feed.silent(i.Offset) {
		wait := 0
		if fresh && g.Seed == nil {
			wait = len(w.feed.of)
		}
		asked, cancel := context.WithTimeout(ctx, 2*pulseTimeout)
		defer cancel()
		pulse := w.server.Pulse
		if g.Cluster != nil {
			pulse = w.server.Nudge
		}
		// On error, the replicas stay unconfirmed.
		if pulse(asked, wait, pulseTimeout) == nil && wait > 0 {
			if again, err := w.server.Observe(asked); err == nil && again.Role == fleet.RoleMaster {
				*i = again
				w.feed.note(i)
			}
		}
	}
	w.feed.hide(i)
}

// joined tracks a replica's link after it connects.
type joined struct {
	up, told bool
	from     int64
}

// due reports whether the replica should acknowledge now. It is true from link-up through the first
// poll at which the offset has advanced.
func (j *joined) due(i *redis.Info) bool {
	switch {
	case !i.LinkUp:
		*j = joined{}
		return false
	case !j.up:
		*j = joined{up: true, from: i.Offset}
	case j.told:
		return false
	case i.Offset > j.from:
		j.told = true
	}
	return true
}

// stream ensures that replicas receive writes immediately after a sync.
func (o *Observer) stream(ctx context.Context, g fleet.InstanceGoal, w *watched, i *redis.Info) {
	switch {
	case i.Loading:
	case i.Role == fleet.RoleMaster && i.Ending:
	case i.Role == fleet.RoleMaster:
		w.joined = joined{}
		o.fedReplicas(ctx, g, w, i)
	default:
		w.feed = feed{}
		if w.joined.due(i) {
			// On error, the replica still acknowledges within a second.
			_ = w.via.Acknowledge(ctx, g.Addr, w.password.Reveal())
		}
	}
}

// Hasten makes the replicas of a stopping master acknowledge their offsets. The master would
// otherwise wait up to a second, with writes paused.
func (o *Observer) Hasten(ctx context.Context, id fleet.InstanceID, i *redis.Info) {
	w := o.watched[id]
	ctx, cancel := context.WithTimeout(ctx, pulseTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for _, r := range i.Replicas {
		if r.State == redis.Online {
			// On error, the replica still acknowledges later.
			asked.Go(func() { _ = w.via.Acknowledge(ctx, r.Addr, w.password.Reveal()) })
		}
	}
	asked.Wait()
}
