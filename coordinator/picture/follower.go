package picture

import (
	"context"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
)

const (
	// linger is how long each change makes a picture after the last look: longer than Prometheus waits between two.
	linger = 3 * time.Minute
	// doze is how often the records are read while nobody looks. To read a large fleet from nothing takes a second.
	doze = 30 * time.Second
)

// Follower makes the pictures.
type Follower struct {
	client       *consul.Client
	fleet        string
	linger, doze time.Duration
	wanted       chan struct{}

	mu sync.Mutex
	// newest is nil while nobody looks; changed is closed when there is a newer one.
	newest   *Picture
	changed  chan struct{}
	lookedAt time.Time
	made     uint64
}

// Follow makes a follower, which does nothing until it runs.
func Follow(client *consul.Client, fleet string) *Follower {
	return &Follower{client: client, fleet: fleet, linger: linger, doze: doze, wanted: make(chan struct{}, 1), changed: make(chan struct{})}
}

// Now gives the newest picture; the first one it waits for. The error is ctx's.
func (f *Follower) Now(ctx context.Context) (*Picture, error) { return f.Next(ctx, nil) }

// Next waits for a picture that is newer than the one given. The error is ctx's.
func (f *Follower) Next(ctx context.Context, after *Picture) (*Picture, error) {
	for {
		f.mu.Lock()
		p, changed := f.newest, f.changed
		f.lookedAt = time.Now()
		f.mu.Unlock()
		if p != nil && p != after {
			return p, nil
		}
		select {
		case f.wanted <- struct{}{}:
		default:
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-changed:
		}
	}
}

// Run follows the records until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	r := newReader(f.client, f.fleet)
	defer r.close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wanted:
		case <-time.After(f.doze):
		}
		for ctx.Err() == nil && f.show(r.look(ctx)) {
			r.wait(ctx)
		}
		if r.mirror == nil { // its watch would bring all records with each write
			r.close()
		}
	}
}

// show hands a picture out, unless nobody has looked for long.
func (f *Follower) show(p *Picture) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.lookedAt) > f.linger {
		select {
		case <-f.wanted: // of the last one who looked
		default:
		}
		f.newest = nil
		return false
	}
	f.made++
	p.Number = f.made
	close(f.changed)
	f.newest, f.changed = p, make(chan struct{})
	return true
}
