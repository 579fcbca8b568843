package metrics

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// scrapeTimeout is the total timeout per instance. Instances are queried concurrently, so it also bounds
// a scrape's delay.
const scrapeTimeout = 2 * time.Second

// Target is an instance to scrape.
type Target struct {
	ID    fleet.InstanceID
	Group string
	Kind  fleet.Kind
	// Shard is the shard number, or empty outside a cluster.
	Shard    string
	Addr     fleet.Addr
	Password secret.Password
	// Network connects to the instance in TLS mode Way. The zero value is the host's network.
	Network redis.Network
	Way     fleet.TLSMode
	// Dir is a server's data directory, if it is known.
	Dir string
}

func (t Target) sameLogin(other Target) bool {
	return t.Addr == other.Addr && t.Way == other.Way && t.Network.As == other.Network.As && t.Password.Reveal() == other.Password.Reveal()
}

// Exporter collects metrics from targets. It is safe for concurrent use.
type Exporter struct {
	mu      sync.Mutex
	targets []Target
	// idle keeps connections between scrapes, so that metrics remain available when a server
	// reaches maxclients.
	idle map[fleet.Addr]link
}

type link struct {
	to     Target
	client *redis.StatsClient
}

// Set replaces the targets and closes obsolete connections, without waiting for scrapes.
func (e *Exporter) Set(targets []Target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.targets = targets
	maps.DeleteFunc(e.idle, func(_ fleet.Addr, l link) bool {
		if slices.ContainsFunc(targets, l.to.sameLogin) {
			return false
		}
		_ = l.client.Close()
		return true
	})
}

// Collect queries all targets and emits their metrics.
func (e *Exporter) Collect(ctx context.Context, out metrics.Samples) {
	e.mu.Lock()
	targets := e.targets
	e.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	answers := make([]scrapeResult, len(targets))
	var asking sync.WaitGroup
	for i, t := range targets {
		asking.Go(func() { answers[i] = e.scrape(ctx, t) })
	}
	asking.Wait()
	// Emit sequentially: the agent has one thread, and each CPU-bound goroutine would delay its
	// loop.
	for i, t := range targets {
		out := out.With("group", t.Group, "kind", string(t.Kind), "instance", t.Addr.String())
		if t.Shard != "" {
			out = out.With("shard", t.Shard)
		}
		answers[i].emit(out)
		emitDisk(out, t.Dir)
		answers[i] = scrapeResult{}
	}
}

// emitDisk emits the space on the file system of dir, also while its server is down.
func emitDisk(out metrics.Samples, dir string) {
	if free, size, err := osdep.DiskSpace(dir); err == nil {
		out.Gauge("redfleet_disk_free_bytes", "Free space on the file system of the server's data directory.", float64(free))
		out.Gauge("redfleet_disk_size_bytes", "Size of that file system.", float64(size))
	}
}

// Each calls query for all targets concurrently, each with its connection, and waits for the calls to return.
func (e *Exporter) Each(query func(Target, *redis.StatsClient)) {
	e.mu.Lock()
	targets := e.targets
	e.mu.Unlock()
	var queries sync.WaitGroup
	for _, t := range targets {
		queries.Go(func() {
			l := e.takeClient(t)
			defer e.returnClient(l)
			query(t, l.client)
		})
	}
	queries.Wait()
}

// scrapeResult is the result of querying one instance.
type scrapeResult struct {
	stats    redis.Stats
	err      error
	at       time.Time
	duration time.Duration
}

func (e *Exporter) scrape(ctx context.Context, t Target) scrapeResult {
	l, began := e.takeClient(t), time.Now()
	defer e.returnClient(l)
	stats, err := l.client.Stats(ctx)
	return scrapeResult{stats: stats, err: err, at: began, duration: time.Since(began)}
}

func (e *Exporter) takeClient(t Target) link {
	e.mu.Lock()
	defer e.mu.Unlock()
	if l, ok := e.idle[t.Addr]; ok && l.to.sameLogin(t) {
		delete(e.idle, t.Addr)
		return l
	}
	return link{to: t, client: t.Network.Stats(t.Addr, t.Password.Reveal(), scrapeTimeout)}
}

func (e *Exporter) returnClient(l link) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, has := e.idle[l.to.Addr]; has || !slices.ContainsFunc(e.targets, l.to.sameLogin) {
		_ = l.client.Close()
		return
	}
	if e.idle == nil {
		e.idle = map[fleet.Addr]link{}
	}
	e.idle[l.to.Addr] = l
}
