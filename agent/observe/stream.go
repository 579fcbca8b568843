package observe

import (
	"context"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// After a full sync the engine calls a replica online as soon as all is sent, and keeps
// back what is written from then on until the replica acknowledges once more, up to a
// second later. A master that ends in that second loses it. So the replica's agent has it
// acknowledge at once, and the master's agent takes it for online only when it has
// acknowledged something that came after the sync.

// pulseTimeout bounds how long replicas that serve are waited for.
const pulseTimeout = 300 * time.Millisecond

// notFed is what Observe's replicas say in the place of redis.Online until they get the
// stream.
const notFed = "waits for the stream"

// feed is what a master's agent knows of who gets the stream.
type feed struct {
	fullSyncs int64
	of        map[fleet.Addr]fed
}

// fed is one replica: from is the master's offset when it was first seen online, so that
// only the stream can have brought it further.
type fed struct {
	from  int64
	begun bool
}

// note takes in a look; fresh: a replica is there that it did not know, or one of them
// was synced anew.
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

// silent: nothing was written since a replica came that is not known to be fed.
func (f *feed) silent(offset int64) bool {
	for _, r := range f.of {
		if !r.begun && r.from >= offset {
			return true
		}
	}
	return false
}

// hide takes "online" from those that are not known to be fed.
func (f *feed) hide(i *redis.Info) {
	for n, r := range i.Replicas {
		if r.State == redis.Online && !f.of[r.Addr].begun {
			i.Replicas[n].State = notFed
		}
	}
}

// fedReplicas makes "online" mean that a replica gets what is written. In a group that
// serves it is asked for at once, so that an agent that was restarted does not miss
// replicas that are fed.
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
		// An error shows in the next look: they are not online yet.
		if pulse(asked, wait, pulseTimeout) == nil && wait > 0 {
			if again, err := w.server.Observe(asked); err == nil && again.Role == fleet.RoleMaster {
				*i = again
				w.feed.note(i)
			}
		}
	}
	w.feed.hide(i)
}

// joined is what a replica's agent knows of its link.
type joined struct {
	up, told bool
	from     int64
}

// due: the replica is to acknowledge now, since its master may wait for it; the last time
// when it has got something, so that the master knows.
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

// stream sees to it that what is written reaches each replica from its sync on.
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
			// Without it the replica acknowledges by itself within a second.
			_ = w.via.Acknowledge(ctx, g.Addr, w.password.Reveal())
		}
	}
}

// Hasten has the replicas of a master that is ending acknowledge what they got. It waits for
// that, up to a second, and takes no writes meanwhile.
func (o *Observer) Hasten(ctx context.Context, id fleet.InstanceID, i *redis.Info) {
	w := o.watched[id]
	ctx, cancel := context.WithTimeout(ctx, pulseTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for _, r := range i.Replicas {
		if r.State == redis.Online {
			// Without it the replica acknowledges by itself.
			asked.Go(func() { _ = w.via.Acknowledge(ctx, r.Addr, w.password.Reveal()) })
		}
	}
	asked.Wait()
}
