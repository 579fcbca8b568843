//go:build long || e2e

package tls

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// go-redis would log every attempt to reach a down master. Its logger is global and unsynchronized.
func init() { logging.Disable() } //nolint:gochecknoinits // as above

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// application is a plain go-redis workload without retries, so every error is visible.
type application struct {
	t *testing.T
	// user is empty for the default user.
	user, password string
	dial           dialer
	// proxy is the proxy address. direct lists the sentinels, the cluster instances, or the single
	// master.
	proxy    string
	direct   []string
	topology fleet.Topology
	// config returns the client TLS configuration.
	config func() *tls.Config

	writers map[kind]*writer
	mu      sync.Mutex
	written int
	acked   map[string]time.Time
	errors  []error
}

// kind describes how a client connects.
type kind struct{ proxied, secure bool }

// kindsAt returns the client kinds that a group serves at stage.
func kindsAt(stage fleet.TLSStage) []kind {
	all := []kind{{proxied: true}, {secure: stage.From(fleet.TLSSwitched)}}
	if stage.From(fleet.TLSPrepared) {
		all = append(all, kind{proxied: true, secure: true})
	}
	return all
}

type writer struct {
	client goredis.UniversalClient
	stop   func()
	// run counts the writes since the last error.
	run int
}

func (a *application) client(k kind) goredis.UniversalClient {
	// go-redis keeps asking a dead sentinel if the attempt to connect to it lasts for the whole DialTimeout.
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		return a.dial(ctx, network, addr)
	}
	o := goredis.UniversalOptions{Addrs: a.direct, Username: a.user, Password: a.password, Dialer: dial, MaxRetries: -1, DialerRetries: 1, PoolSize: 1000}
	if k.secure {
		config := a.config()
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			own := config.Clone()
			own.ServerName, _, _ = net.SplitHostPort(addr)
			return tls.Client(conn, own), nil
		}
	}
	switch {
	case k.proxied:
		o.Addrs = []string{a.proxy}
	case a.topology == fleet.Sentinel:
		o.MasterName, o.SentinelUsername, o.SentinelPassword = "main", a.user, a.password
	case a.topology == fleet.Cluster:
		cluster := o.Cluster()
		cluster.ClusterStateReloadInterval = time.Second // a dead master sends no MOVED
		return goredis.NewClusterClient(cluster)
	}
	return goredis.NewUniversalClient(&o)
}

// only stops the clients of all other kinds.
func (a *application) only(kinds ...kind) {
	for k, w := range a.writers {
		if !slices.Contains(kinds, k) {
			w.stop()
			delete(a.writers, k)
		}
	}
}

// use runs writers of exactly these kinds.
func (a *application) use(kinds ...kind) {
	a.t.Helper()
	if a.writers == nil {
		a.writers, a.acked = map[kind]*writer{}, map[string]time.Time{}
		a.t.Cleanup(func() { a.only() })
	}
	a.only(kinds...)
	for _, k := range kinds {
		if a.writers[k] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(context.WithoutCancel(a.t.Context()))
		var work sync.WaitGroup
		w := &writer{client: a.client(k)}
		w.stop = func() { cancel(); work.Wait(); _ = w.client.Close() }
		if k.proxied { // the proxy may get its route after the servers have their goals
			waittest.NoError(a.t, time.Minute, func() error { return w.client.Ping(ctx).Err() })
		}
		work.Go(func() { a.write(ctx, k, w) })
		a.writers[k] = w
	}
	if !a.keepsWriting() {
		a.t.Fatalf("the clients %+v do not write: %v", kinds, a.takeErrors())
	}
}

func (a *application) write(ctx context.Context, k kind, w *writer) {
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		a.mu.Lock()
		a.written++
		key := fmt.Sprint("written:", a.written)
		a.mu.Unlock()
		err := w.client.Set(context.WithoutCancel(ctx), key, 1, 0).Err()
		a.mu.Lock()
		if w.run++; err == nil {
			a.acked[key] = time.Now()
		} else {
			w.run, a.errors = 0, append(a.errors, fmt.Errorf("%s %+v: %w", time.Now().Format("15:04:05.000"), k, err))
		}
		a.mu.Unlock()
	}
}

// keepsWriting reports whether every client completes 30 consecutive writes, enough to reach all shards,
// within a minute.
func (a *application) keepsWriting() bool {
	a.mu.Lock()
	for _, w := range a.writers {
		w.run = 0
	}
	a.mu.Unlock()
	return waittest.Poll(a.t.Context(), time.Minute, func() error {
		a.mu.Lock()
		slow := slices.ContainsFunc(slices.Collect(maps.Values(a.writers)), func(w *writer) bool { return w.run < 30 })
		a.mu.Unlock()
		return fleettest.Expect(!slow, "too few writes")
	}) == nil
}

// takeErrors returns the errors since the last call.
func (a *application) takeErrors() []error {
	a.mu.Lock()
	defer a.mu.Unlock()
	errs := a.errors
	a.errors = nil
	return errs
}

// crash calls kill and forgets the writes around that moment, which asynchronous replication may
// lose.
func (a *application) crash(kill func()) {
	from := time.Now().Add(-50 * time.Millisecond)
	kill()
	until := time.Now().Add(50 * time.Millisecond)
	time.Sleep(time.Until(until))
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.acked, func(_ string, at time.Time) bool { return at.After(from) && at.Before(until) })
}

// lost counts the acknowledged writes that are missing.
func (a *application) lost() (n int) {
	a.t.Helper()
	a.mu.Lock()
	keys := slices.Collect(maps.Keys(a.acked))
	a.mu.Unlock()
	for some := range slices.Chunk(keys, 1000) {
		pipe := a.writers[kind{proxied: true}].client.Pipeline()
		var answers []*goredis.IntCmd
		for _, key := range some {
			answers = append(answers, pipe.Exists(a.t.Context(), key))
		}
		if _, err := pipe.Exec(a.t.Context()); err != nil {
			a.t.Fatalf("the group does not answer: %v", err)
		}
		for _, there := range answers {
			n += 1 - int(there.Val())
		}
	}
	return n
}

// step logs the result of a stage just reached and fails the test on client errors or lost writes.
// failOver kills the master and reports whether the group recovered.
func (a *application) step(stage fleet.TLSStage, failOver func() bool) {
	a.t.Helper()
	a.use(kindsAt(stage)...)
	errs := a.takeErrors()
	ok := failOver() && a.keepsWriting()
	a.takeErrors()
	lost := a.lost()
	a.t.Logf("tls step=%s errors=%d lost=%d failover_ok=%t", stage, len(errs), lost, ok)
	if len(errs) > 0 || lost > 0 || !ok {
		a.t.Fatalf("the step to %s failed; the first errors: %v", stage, errs[:min(len(errs), 5)])
	}
}

// shared returns the client kinds served at both stages.
func shared(from, to fleet.TLSStage) []kind {
	return slices.DeleteFunc(kindsAt(from), func(k kind) bool { return !slices.Contains(kindsAt(to), k) })
}

// masterOf returns the master of the group or of its first shard.
func masterOf(a fleet.Assessment) *fleet.MasterStatus {
	if len(a.Shards) > 0 {
		return a.Shards[0].Master
	}
	return a.Master
}
