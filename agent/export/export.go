// Package export tells Prometheus of a node's servers and sentinels, under the names, types and labels
// of github.com/oliver006/redis_exporter, so that dashboards and rules that were made for it work.
//
// The instances are asked when a scrape comes, on connections that the agent's loop does not share.
package export

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/metrics"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
)

// patience is how long an instance may take for all its answers. All are asked at once, so it is
// also what those that hang add to a scrape.
const patience = 2 * time.Second

// Target is an instance that is to run.
type Target struct {
	Group string
	Kind  fleet.Kind
	// Shard is the number of its shard; empty outside of a cluster.
	Shard    string
	Addr     fleet.Addr
	Password secret.Password
	// Network leads to it by this Way; the zero value is the machine's own.
	Network redis.Network
	Way     fleet.Way
}

func (t Target) sameLogin(other Target) bool {
	return t.Addr == other.Addr && t.Way == other.Way && t.Network.As == other.Network.As && t.Password.Reveal() == other.Password.Reveal()
}

// Exporter is safe for several goroutines.
type Exporter struct {
	mu      sync.Mutex
	targets []Target
	// idle has the connection of each instance's last scrape. It is kept because a server that has
	// reached maxclients takes no new one, and that is when its figures are wanted.
	idle map[fleet.Addr]link
}

type link struct {
	to     Target
	client *redis.StatsClient
}

// Set replaces the instances, and closes the connections that are of no more use. It waits for no scrape.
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

// Collect asks all instances and says their metrics.
func (e *Exporter) Collect(ctx context.Context, out metrics.Samples) {
	e.mu.Lock()
	targets := e.targets
	e.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answers := make([]answer, len(targets))
	var asking sync.WaitGroup
	for i, t := range targets {
		asking.Go(func() { answers[i] = e.ask(ctx, t) })
	}
	asking.Wait()
	// One after the other: the agent has one thread, and its loop would wait for a turn of each goroutine that computes.
	for i, t := range targets {
		out := out.With("group", t.Group, "kind", string(t.Kind), "instance", t.Addr.String())
		if t.Shard != "" {
			out = out.With("shard", t.Shard)
		}
		answers[i].say(out)
		answers[i] = answer{}
	}
}

// answer is what came of asking one instance.
type answer struct {
	stats redis.Stats
	err   error
	at    time.Time
	took  time.Duration
}

func (e *Exporter) ask(ctx context.Context, t Target) answer {
	l, began := e.take(t), time.Now()
	defer e.putBack(l)
	stats, err := l.client.Stats(ctx)
	return answer{stats: stats, err: err, at: began, took: time.Since(began)}
}

func (e *Exporter) take(t Target) link {
	e.mu.Lock()
	defer e.mu.Unlock()
	if l, ok := e.idle[t.Addr]; ok && l.to.sameLogin(t) {
		delete(e.idle, t.Addr)
		return l
	}
	return link{to: t, client: t.Network.Stats(t.Addr, t.Password.Reveal(), patience)}
}

func (e *Exporter) putBack(l link) {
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
