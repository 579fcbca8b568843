package snapshot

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
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// leasePollInterval is how often the lease is polled. Unlike a watch, the poll also detects an unreachable
	// Consul.
	leasePollInterval = time.Second
	// minSnapshotInterval is the minimum interval between snapshots. It grows for large fleets, to use at most a
	// third of a core.
	minSnapshotInterval = 50 * time.Millisecond
)

// reader builds successive snapshots in one goroutine. Only heard is shared with its watches.
type reader struct {
	client     *consul.Client
	name       string
	keys       fleet.Keys
	known      records.Cache
	last       *Snapshot
	assessTime time.Duration

	// entries are the records, updated by source; nil until read.
	entries []consul.Entry
	source  mirror.Source
	// unmirrored holds the lease and the coordinators' locks, which are not mirrored, as read at polledAt.
	unmirrored []consul.Entry
	polledAt   time.Time
	// changeIndex is the index at which each report's content last changed.
	changeIndex map[string]uint64

	watched *watchResults
	// stopChecks and stopProxies are set while those watches run.
	stopChecks, stopProxies func()
}

// watchResults holds the watches' latest results.
type watchResults struct {
	wake chan struct{}

	mu      sync.Mutex
	proxies []consul.Entry
	silent  map[string]fleet.MissedCheck
}

func (r *watchResults) update(edit func()) {
	r.mu.Lock()
	edit()
	r.mu.Unlock()
	wakeup.Send(r.wake)
}

func newReader(client *consul.Client, name string) *reader {
	keys := fleet.KeysOf(name)
	return &reader{client: client, name: name, keys: keys, source: mirror.Source{Client: client, Keys: keys},
		watched: &watchResults{wake: make(chan struct{}, 1)}}
}

// close stops the watches, so the next snapshot needs a full read.
func (r *reader) close() {
	r.source.Stop()
	for _, stop := range []func(){r.stopChecks, r.stopProxies} {
		if stop != nil {
			stop()
		}
	}
	r.stopChecks, r.stopProxies, r.entries, r.watched.proxies = nil, nil, nil, nil
}

// snapshot returns a new snapshot. While Consul is unavailable it repeats the last one, because
// reassessing would show every agent as offline.
func (r *reader) snapshot(ctx context.Context) *Snapshot {
	if err := r.read(ctx); err != nil {
		r.close()
		away := Snapshot{}
		if r.last != nil {
			away = *r.last
		}
		away.Away, r.last = err.Error(), &away
		return r.last
	}
	began := time.Now()
	r.last = r.buildSnapshot(ctx, began)
	r.assessTime = time.Since(began)
	return r.last
}

// wait waits for a change or the next beat.
func (r *reader) wait(ctx context.Context) {
	_ = ctxtime.Sleep(ctx, max(minSnapshotInterval, 2*r.assessTime))
	select {
	case <-ctx.Done():
	case <-r.watched.wake:
	case r.entries = <-r.source.Updates():
	case <-r.source.Mirror.Changed():
	case <-time.After(time.Until(r.polledAt.Add(leasePollInterval))):
	}
}

func (r *reader) read(ctx context.Context) (err error) {
	if r.entries == nil || time.Since(r.polledAt) >= leasePollInterval {
		if err := r.readLeaseAndProxies(ctx); err != nil {
			return err
		}
	}
	if r.entries, err = r.source.Latest(ctx, r.entries, time.Now()); errors.Is(err, consul.ErrUnavailable) {
		return err
	}
	if r.entries == nil {
		return r.readAll(ctx)
	}
	return nil
}

// readLeaseAndProxies reads the lease and proxy reports. It watches the proxy prefix only once that has a
// key, because a watch on an empty prefix wakes on every write (hazard K4).
func (r *reader) readLeaseAndProxies(ctx context.Context) (err error) {
	dirs := []string{r.keys.Lease(), announcements(r.keys)}
	if r.stopProxies == nil {
		dirs = append(dirs, r.keys.Proxies())
	}
	r.polledAt = time.Now()
	if r.unmirrored, err = r.client.Read(ctx, nil, dirs); err != nil {
		return err
	}
	if first := slices.IndexFunc(r.unmirrored, r.ofProxy); first >= 0 {
		r.unmirrored, r.watched.proxies = r.unmirrored[:first], r.unmirrored[first:]
		r.stopProxies = mirror.Start(ctx, func(ctx context.Context) {
			_ = r.client.WatchPrefix(ctx, r.keys.Proxies(), func(e []consul.Entry) { r.watched.update(func() { r.watched.proxies = e }) })
		})
	}
	return nil
}

func (r *reader) ofProxy(e consul.Entry) bool { return strings.HasPrefix(e.Key, r.keys.Proxies()) }

// firstChecksTimeout is how long the first snapshot waits for Consul's checks, without which a dead node
// looks healthy.
const firstChecksTimeout = 300 * time.Millisecond

func (r *reader) readAll(ctx context.Context) error {
	checked := make(chan struct{})
	if r.stopChecks == nil {
		first := sync.OnceFunc(func() { close(checked) })
		r.stopChecks = mirror.Start(ctx, func(ctx context.Context) {
			_ = r.client.WatchSilent(ctx, r.name, func(s map[string]fleet.MissedCheck) {
				r.watched.update(func() { r.watched.silent = s })
				first()
			})
		})
	} else {
		close(checked)
	}
	timeout := time.After(firstChecksTimeout)
	entries, err := r.client.List(ctx, r.keys.Prefix(), r.keys.Open()...)
	if err != nil {
		return err
	}
	r.source.Stop()
	r.entries = append([]consul.Entry{}, entries...)
	select {
	case <-checked:
	case <-timeout:
	}
	return nil
}

func (r *reader) buildSnapshot(ctx context.Context, now time.Time) *Snapshot {
	entries := slices.DeleteFunc(slices.Clone(r.entries), func(e consul.Entry) bool { return e.Key == r.keys.Lease() || r.ofProxy(e) })
	r.watched.mu.Lock()
	entries, silent := slices.Concat(entries, r.unmirrored, r.watched.proxies), r.watched.silent
	r.watched.mu.Unlock()
	state := r.known.StateOf(r.name, entries, now)
	state.Silent = silent
	if state.Leader == nil {
		state.Leader = new(string)
	}
	p := &Snapshot{Events: records.Events(r.keys, "", entries), ReportChanged: r.changeTimes(state), AsOf: r.polledAt}
	p.Coordinators = announced(r.keys, r.unmirrored)
	if r.source.Mirror != nil {
		r.source.Mirror.Sign(state)
	}
	r.source.Follow(ctx, r.entries, state, true)
	p.State, p.Groups = state, fleetstatus.WithProxies(state, assess.Fleet(state))
	return p
}

// changeTimes returns when each report last changed, ignoring heartbeats.
func (r *reader) changeTimes(state fleet.State) map[string]time.Time {
	at, message := make(map[string]time.Time, len(state.Reports)), make(map[string]uint64, len(state.Reports))
	for node, rec := range state.Reports {
		at[node], message[node] = rec.Report.At, rec.ChangeIndex
		if rec.ChangeIndex != 0 && rec.ChangeIndex == r.changeIndex[node] {
			at[node] = r.last.ReportChanged[node]
		}
	}
	r.changeIndex = message
	return at
}
