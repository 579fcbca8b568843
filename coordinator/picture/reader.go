package picture

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

const (
	// beat is how often the lease is polled. Unlike a watch, the poll also detects an unreachable
	// Consul.
	beat = time.Second
	// breath is the minimum interval between snapshots. It grows for large fleets, to use at most a
	// third of a core.
	breath = 50 * time.Millisecond
)

// reader builds successive snapshots in one goroutine. Only heard is shared with its watches.
type reader struct {
	client *consul.Client
	name   string
	keys   fleet.Keys
	known  records.Known
	last   *Picture
	took   time.Duration

	// entries are the records, updated by source; nil until read.
	entries []consul.Entry
	source  mirror.Source
	// beside holds the lease and proxy reports, which are not mirrored, as read at beatAt.
	beside []consul.Entry
	beatAt time.Time
	// said is the index at which each report's content last changed.
	said map[string]uint64

	heard *heard
	// stopChecks and stopProxies are set while those watches run.
	stopChecks, stopProxies func()
}

// heard holds the watches' latest results.
type heard struct {
	wake chan struct{}

	mu      sync.Mutex
	proxies []consul.Entry
	silent  map[string]fleet.Silence
}

func (h *heard) note(edit func()) {
	h.mu.Lock()
	edit()
	h.mu.Unlock()
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

func newReader(client *consul.Client, name string) *reader {
	keys := fleet.KeysOf(name)
	return &reader{client: client, name: name, keys: keys, source: mirror.Source{Client: client, Keys: keys},
		heard: &heard{wake: make(chan struct{}, 1)}}
}

// close stops the watches, so the next snapshot needs a full read.
func (r *reader) close() {
	r.source.Stop()
	for _, stop := range []func(){r.stopChecks, r.stopProxies} {
		if stop != nil {
			stop()
		}
	}
	r.stopChecks, r.stopProxies, r.entries, r.heard.proxies = nil, nil, nil, nil
}

// look returns a new snapshot. While Consul is unavailable it repeats the last one, because
// reassessing would show every agent as offline.
func (r *reader) look(ctx context.Context) *Picture {
	if err := r.read(ctx); err != nil {
		r.close()
		away := Picture{}
		if r.last != nil {
			away = *r.last
		}
		away.Away, r.last = err.Error(), &away
		return r.last
	}
	began := time.Now()
	r.last = r.judge(ctx, began)
	r.took = time.Since(began)
	return r.last
}

// wait waits for a change or the next beat.
func (r *reader) wait(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(max(breath, 2*r.took)):
	}
	select {
	case <-ctx.Done():
	case <-r.heard.wake:
	case r.entries = <-r.source.Updates():
	case <-r.source.Mirror.Changed():
	case <-time.After(time.Until(r.beatAt.Add(beat))):
	}
}

func (r *reader) read(ctx context.Context) (err error) {
	if r.entries == nil || time.Since(r.beatAt) >= beat {
		if err := r.readBeside(ctx); err != nil {
			return err
		}
	}
	if r.entries, err = r.source.Latest(ctx, r.entries, time.Now()); errors.Is(err, consul.ErrOut) {
		return err
	}
	if r.entries == nil {
		return r.readAll(ctx)
	}
	return nil
}

// readBeside reads the lease and proxy reports. It watches the proxy prefix only once that has a
// key, because a watch on an empty prefix wakes on every write (hazard K4).
func (r *reader) readBeside(ctx context.Context) (err error) {
	folders := []string{r.keys.Lease()}
	if r.stopProxies == nil {
		folders = append(folders, r.keys.Proxies())
	}
	r.beatAt = time.Now()
	if r.beside, err = r.client.Read(ctx, nil, folders); err != nil {
		return err
	}
	if first := slices.IndexFunc(r.beside, r.ofProxy); first >= 0 {
		r.beside, r.heard.proxies = r.beside[:first], r.beside[first:]
		r.stopProxies = mirror.Start(ctx, func(ctx context.Context) {
			_ = r.client.WatchPrefix(ctx, r.keys.Proxies(), func(e []consul.Entry) { r.heard.note(func() { r.heard.proxies = e }) })
		})
	}
	return nil
}

func (r *reader) ofProxy(e consul.Entry) bool { return strings.HasPrefix(e.Key, r.keys.Proxies()) }

// firstChecks is how long the first snapshot waits for Consul's checks, without which a dead node
// looks healthy.
const firstChecks = 300 * time.Millisecond

func (r *reader) readAll(ctx context.Context) error {
	checked := make(chan struct{})
	if r.stopChecks == nil {
		first := sync.OnceFunc(func() { close(checked) })
		r.stopChecks = mirror.Start(ctx, func(ctx context.Context) {
			_ = r.client.WatchSilent(ctx, r.name, func(s map[string]fleet.Silence) {
				r.heard.note(func() { r.heard.silent = s })
				first()
			})
		})
	} else {
		close(checked)
	}
	patience := time.After(firstChecks)
	entries, err := r.client.List(ctx, r.keys.Prefix(), r.keys.Open()...)
	if err != nil {
		return err
	}
	r.source.Stop()
	r.entries = append([]consul.Entry{}, entries...)
	select {
	case <-checked:
	case <-patience:
	}
	return nil
}

func (r *reader) judge(ctx context.Context, now time.Time) *Picture {
	entries := slices.DeleteFunc(slices.Clone(r.entries), func(e consul.Entry) bool { return e.Key == r.keys.Lease() || r.ofProxy(e) })
	r.heard.mu.Lock()
	entries, silent := slices.Concat(entries, r.beside, r.heard.proxies), r.heard.silent
	r.heard.mu.Unlock()
	w := r.known.WorldOf(r.name, entries, now)
	if w.Silent = silent; w.Leader == nil {
		w.Leader = new(string)
	}
	p := &Picture{Events: records.Events(r.keys, "", entries), Said: r.saidAt(w), AsOf: r.beatAt}
	if r.source.Mirror != nil {
		r.source.Mirror.Sign(w)
	}
	r.source.Follow(ctx, r.entries, w, true)
	p.World, p.Groups = w, fleetstatus.WithProxies(w, assess.Fleet(w))
	return p
}

// saidAt returns when each report last changed, ignoring heartbeats.
func (r *reader) saidAt(w fleet.World) map[string]time.Time {
	at, said := make(map[string]time.Time, len(w.Reports)), make(map[string]uint64, len(w.Reports))
	for node, rec := range w.Reports {
		at[node], said[node] = rec.Report.At, rec.Said
		if rec.Said != 0 && rec.Said == r.said[node] {
			at[node] = r.last.Said[node]
		}
	}
	r.said = said
	return at
}
