//go:build long || e2e

package tls

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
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
	// all includes the writers that were stopped.
	all []*writetest.Writer
	// errorsTaken is when takeErrors was last called. crashes has the periods whose writes may be lost.
	errorsTaken time.Time
	crashes     [][2]time.Time
}

// kind describes how a client connects.
type kind struct{ proxied, secure bool }

// kindsAt returns the client kinds that a group serves at stage.
func kindsAt(stage fleet.TLSStage) []kind {
	all := []kind{{secure: stage.From(fleet.TLSSwitched)}}
	if !stage.From(fleet.TLSSwitched) {
		all = append(all, kind{proxied: true})
	}
	if stage.From(fleet.TLSPrepared) {
		all = append(all, kind{proxied: true, secure: true})
	}
	return all
}

type writer struct {
	*writetest.Writer
	client goredis.UniversalClient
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
			w.Stop()
			_ = w.client.Close()
			delete(a.writers, k)
		}
	}
}

// use runs writers of exactly these kinds.
func (a *application) use(kinds ...kind) {
	a.t.Helper()
	if a.writers == nil {
		a.writers = map[kind]*writer{}
		a.t.Cleanup(func() { a.only() })
	}
	a.only(kinds...)
	for _, k := range kinds {
		if a.writers[k] != nil {
			continue
		}
		c := a.client(k)
		if k.proxied { // the proxy may get its route after the servers have their goals
			waittest.NoError(a.t, time.Minute, func() error { return c.Ping(a.t.Context()).Err() })
		}
		w := writetest.Start(a.t, writetest.Unique(), 10*time.Millisecond, func(ctx context.Context, w *writetest.Write) error {
			if err := writetest.Set(c)(ctx, w); err != nil {
				return fmt.Errorf("%+v: %w", k, err)
			}
			return nil
		})
		a.writers[k], a.all = &writer{w, c}, append(a.all, w)
	}
	if !a.keepsWriting() {
		a.t.Fatalf("the clients %+v do not write: %v", kinds, a.takeErrors())
	}
}

// keepsWriting reports whether every client completes 30 consecutive writes, enough to reach all shards,
// within a minute.
func (a *application) keepsWriting() bool {
	began := time.Now()
	slow := func(w *writer) bool {
		r := w.Result()
		n := len(r.Acknowledged) - 30
		return n < 0 || r.Acknowledged[n].At.Before(began) || len(r.Failed) > 0 && r.Failed[len(r.Failed)-1].At.After(r.Acknowledged[n].At)
	}
	return waittest.Poll(a.t.Context(), time.Minute, func() error {
		return fleettest.Expect(!slices.ContainsFunc(slices.Collect(maps.Values(a.writers)), slow), "too few writes")
	}) == nil
}

// takeErrors returns the failed writes since the last call.
func (a *application) takeErrors() (failed writetest.Writes) {
	from, until := a.errorsTaken, time.Now()
	a.errorsTaken = until
	for _, w := range a.all {
		failed = append(failed, w.Result().Failed.Where(func(w writetest.Write) bool { return w.At.After(from) && !w.At.After(until) })...)
	}
	return failed
}

// crash calls kill and forgets the writes around that moment, which asynchronous replication may lose.
func (a *application) crash(kill func()) {
	from := time.Now().Add(-50 * time.Millisecond)
	kill()
	a.crashes = append(a.crashes, [2]time.Time{from, time.Now().Add(50 * time.Millisecond)})
}

// lost counts the acknowledged writes that are missing.
func (a *application) lost() (n int) {
	a.t.Helper()
	safe := func(w writetest.Write) bool {
		return !slices.ContainsFunc(a.crashes, func(c [2]time.Time) bool { return w.At.After(c[0]) && w.At.Before(c[1]) })
	}
	reader := cmp.Or(a.writers[kind{proxied: true}], a.writers[kind{proxied: true, secure: true}])
	for _, w := range a.all {
		missing, err := w.Acknowledged().Where(safe).Missing(a.t.Context(), reader.client)
		errtest.Must(a.t, err)
		n += len(missing)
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
