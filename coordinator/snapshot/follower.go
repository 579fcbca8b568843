package snapshot

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// linger is how long snapshots stay live after the last request. It exceeds a Prometheus scrape
	// interval.
	linger = 3 * time.Minute
	// idleInterval is the poll interval while idle. It avoids a cold read, which takes a second in a large
	// fleet.
	idleInterval = 30 * time.Second
)

// Follower produces snapshots of a fleet.
type Follower struct {
	client               *consul.Client
	fleet                string
	linger, idleInterval time.Duration
	wanted               chan struct{}
	health               atomic.Pointer[fleet.ConsulHealth]

	mu sync.Mutex
	// newest is nil while idle. changed is closed on each new snapshot.
	newest      *Snapshot
	changed     chan struct{}
	requestedAt time.Time
	created     uint64
}

// Follow returns a Follower. Call Run to start it.
func Follow(client *consul.Client, fleet string) *Follower {
	return &Follower{client: client, fleet: fleet, linger: linger, idleInterval: idleInterval, wanted: make(chan struct{}, 1), changed: make(chan struct{})}
}

// Now returns the newest snapshot, waiting if there is none. It fails only if ctx is done.
func (f *Follower) Now(ctx context.Context) (*Snapshot, error) { return f.Next(ctx, nil) }

// Next waits for a snapshot newer than after. It fails only if ctx is done.
func (f *Follower) Next(ctx context.Context, after *Snapshot) (*Snapshot, error) {
	for {
		p, changed := f.request(after)
		if p != nil {
			return p, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-changed:
		}
	}
}

// ConsulHealth returns the latest health of Consul, or nil. Unlike a snapshot, it is current while nobody asks.
func (f *Follower) ConsulHealth() *fleet.ConsulHealth { return f.health.Load() }

// Prepare is like Now, but does not wait. It is for a request that is about to arrive.
func (f *Follower) Prepare() { f.request(nil) }

// request returns a snapshot newer than after, or asks for one and returns a channel to wait on.
func (f *Follower) request(after *Snapshot) (*Snapshot, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requestedAt = time.Now()
	if f.newest != nil && f.newest != after {
		return f.newest, nil
	}
	wakeup.Send(f.wanted)
	return nil, f.changed
}

// Run follows the records until ctx is done.
func (f *Follower) Run(ctx context.Context) {
	r := newReader(f.client, f.fleet)
	defer r.close()
	stop := mirror.Start(ctx, func(ctx context.Context) { f.client.WatchHealth(ctx, f.health.Store) })
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wanted:
		case <-time.After(f.idleInterval):
		}
		for ctx.Err() == nil && f.publish(r.snapshot(ctx)) {
			r.wait(ctx)
		}
		if r.source.Mirror == nil { // a prefix watch would fetch all records on every write
			r.close()
		}
	}
}

// publish publishes p, or returns false if the follower is idle.
func (f *Follower) publish(p *Snapshot) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.requestedAt) > f.linger {
		wakeup.Received(f.wanted) // left by the last request
		f.newest = nil
		return false
	}
	f.created++
	p.Number, p.Consul = f.created, f.health.Load()
	close(f.changed)
	f.newest, f.changed = p, make(chan struct{})
	return true
}
