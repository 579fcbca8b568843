package recorder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/dialerr"
)

// Options configures a Recorder. Zero values select the defaults shown in parentheses.
type Options struct {
	// Group is the group's name. MasterName is its name in Sentinel and defaults to Group.
	Group, MasterName string
	// Durability is recorded for display only.
	Durability string
	// Servers maps nodes to server addresses (host:port). Sentinels lists the sentinel addresses.
	Servers   map[string]string
	Sentinels []string
	// Cluster replaces Sentinels with seed addresses if Servers is a cluster shard. Prefix must
	// then contain a hash tag whose slot stays in that shard.
	Cluster []string
	// Proxies maps nodes to proxy addresses. Each proxy gets its own writer.
	Proxies map[string]string
	// Password is the group password and is never recorded. OpenSentinels is true if the sentinels
	// do not require it.
	Password      string
	OpenSentinels bool
	// As is the user on servers and proxies (default).
	As fleet.Purpose
	// Dial optionally replaces net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Epoch is the history's time origin (now). Recorders of one history must share it.
	Epoch time.Time

	// Prefix is the key prefix ("redfleet-history").
	Prefix string
	// Writers is the number of clients that write without WAIT (1). WaitWriters (0) is the number
	// that wait for all replicas after each write, within WaitLimit (500 ms).
	Writers, WaitWriters int
	WaitLimit            time.Duration
	// WritePause (10 ms), ProbePause (25 ms) and ReadPause (100 ms) are the intervals between a
	// client's calls.
	WritePause, ProbePause, ReadPause time.Duration
	// Limit is the timeout of one call (500 ms).
	Limit time.Duration
	// ProxyPause (50 ms) and ProxyLimit (20 s, longer than a proxy holds a command) replace
	// WritePause and Limit for proxied writers.
	ProxyPause, ProxyLimit time.Duration
	// Life is the TTL of a list after its last write, in case Clean is never called. Zero means no
	// expiry.
	Life time.Duration
}

func (o *Options) defaults() error {
	if len(o.Servers) == 0 || len(o.Sentinels)+len(o.Cluster) == 0 || o.Group == "" {
		return errors.New("a recording needs a group's name, its servers, and its sentinels or its cluster")
	}
	o.MasterName = cmp.Or(o.MasterName, o.Group)
	o.Prefix = cmp.Or(o.Prefix, "redfleet-history")
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	if o.Epoch.IsZero() {
		o.Epoch = time.Now()
	}
	if o.Writers == 0 && o.WaitWriters == 0 {
		o.Writers = 1
	}
	for _, d := range []struct {
		value *time.Duration
		usual time.Duration
	}{{&o.WaitLimit, 500 * time.Millisecond}, {&o.WritePause, 10 * time.Millisecond}, {&o.ProbePause, 25 * time.Millisecond},
		{&o.ReadPause, 100 * time.Millisecond}, {&o.Limit, 500 * time.Millisecond},
		{&o.ProxyPause, 50 * time.Millisecond}, {&o.ProxyLimit, 20 * time.Second}} {
		if *d.value == 0 {
			*d.value = d.usual
		}
	}
	return nil
}

// Recorder records a group's history until Stop is called.
type Recorder struct {
	o       Options
	names   map[string]string          // node names by server address
	servers map[string]*goredis.Client // by node, for ReadBack
	writers []history.Writer

	cancel context.CancelFunc
	all    sync.WaitGroup

	mu           sync.Mutex
	group        history.Group
	acknowledged int
	last         time.Duration
	failed       []time.Duration // start times of failed writes
	// passed holds the start time of each proxied writer's last acknowledged write.
	passed map[string]time.Duration
}

// Start starts recording, even if the group is unreachable. The caller must call Stop, also after
// ctx is done. Start disables go-redis logging for the process, since it would repeat every
// recorded error.
func Start(ctx context.Context, o Options) (*Recorder, error) {
	if err := o.defaults(); err != nil {
		return nil, err
	}
	logging.Disable()
	ctx, cancel := context.WithCancel(ctx)
	r := &Recorder{o: o, cancel: cancel, names: map[string]string{}, servers: map[string]*goredis.Client{},
		group: history.Group{Name: o.Group, Durability: o.Durability}}
	for node, address := range o.Servers {
		r.names[address] = node
		r.servers[node] = r.direct(address, 1) // retry once: a failover disconnects clients
	}
	for i := range o.Writers {
		r.writers = append(r.writers, history.Writer{Name: fmt.Sprintf("plain%d", i+1)})
	}
	for i := range o.WaitWriters {
		r.writers = append(r.writers, history.Writer{Name: fmt.Sprintf("wait%d", i+1), Wait: len(o.Servers) - 1})
	}
	r.group.Writers = r.writers
	r.startProxied(ctx)
	for _, w := range r.writers {
		r.all.Go(func() { r.write(ctx, w) })
	}
	r.all.Go(func() { r.readMaster(ctx) })
	for _, node := range slices.Sorted(maps.Keys(o.Servers)) {
		r.all.Go(func() { r.probe(ctx, node) })
		r.all.Go(func() { r.readServer(ctx, node) })
	}
	return r, nil
}

// Stop stops all clients and returns their observations. It is idempotent.
func (r *Recorder) Stop() history.Group {
	r.cancel()
	r.all.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.group
}

// Acknowledged returns the number of acknowledged writes and the time of the latest.
func (r *Recorder) Acknowledged() (count int, last time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acknowledged, r.last
}

// FailedSince returns the start of the first failed write begun at or after the given time, if any.
func (r *Recorder) FailedSince(after time.Duration) (first time.Duration, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, start := range r.failed {
		if start >= after && (!failed || start < first) {
			first, failed = start, true
		}
	}
	return first, failed
}

// Now returns the time since Options.Epoch.
func (r *Recorder) Now() time.Duration { return r.now() }

func (r *Recorder) now() time.Duration { return time.Since(r.o.Epoch) }

// list returns the key of a writer's list.
func (r *Recorder) list(writer string) string { return r.o.Prefix + ":" + r.o.Group + ":" + writer }

func (r *Recorder) probeKey() string { return r.o.Prefix + ":" + r.o.Group + ":probe" }

// direct returns a single-connection client for one server.
func (r *Recorder) direct(address string, retries int) *goredis.Client {
	if len(r.o.Cluster) == 0 {
		return r.client(address, retries, nil)
	}
	// Without READONLY, a replica redirects reads to the master.
	return r.client(address, retries, func(ctx context.Context, c *goredis.Conn) error { return c.ReadOnly(ctx).Err() })
}

func (r *Recorder) client(address string, retries int, connected func(context.Context, *goredis.Conn) error) *goredis.Client {
	if retries == 0 {
		retries = -1 // go-redis treats 0 as 3
	}
	user, password := r.o.As.Login(r.o.Password)
	return goredis.NewClient(&goredis.Options{Addr: address, Username: user, Password: password, Dialer: r.dial,
		DialTimeout: r.o.Limit, ReadTimeout: r.o.Limit, WriteTimeout: r.o.Limit,
		Protocol: 2, DisableIdentity: true, PoolSize: 1, PipelinePoolSize: -1, MaxRetries: retries, DialerRetries: 1, OnConnect: connected})
}

// every calls do at the given interval until ctx is done. After a call that overruns, the next
// starts immediately.
func every(ctx context.Context, pause time.Duration, do func()) {
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			do()
		}
	}
}

// dial defers any error to the connection's first use, so that go-redis's redial delay does not inflate the gaps.
func (r *Recorder) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return dialerr.Defer(r.o.Dial(ctx, network, address))
}
