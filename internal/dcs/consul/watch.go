package consul

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// WatchKey calls fn with the key's state, initially and after each write, lock, release or
// deletion. Rapid changes may be coalesced. It returns only when ctx is done, with ctx's error.
//
// An outage is reported only to Options.OnError, never as a deletion. Watching a missing key costs
// a request for every KV write, so create watched keys first (hazard K4).
func (c *Client) WatchKey(ctx context.Context, key string, fn func(e Entry, found bool)) error {
	return c.watch(ctx, "watching "+key, c.keyPoll(key), func(entries []Entry) { fn(onlyEntry(entries)) })
}

// FollowKey is like WatchKey, but when fn returns false it sleeps until wake or for Options.Wait,
// and then rereads. A frequently changing record thus wakes only the clients that need it.
func (c *Client) FollowKey(ctx context.Context, key string, wake <-chan struct{}, fn func(e Entry, found bool) (more bool)) error {
	return c.follow(ctx, "watching "+key, wake, c.keyPoll(key), func(entries []Entry) bool { return fn(onlyEntry(entries)) })
}

func (c *Client) follow(ctx context.Context, what string, wake <-chan struct{}, request poll, deliver func([]Entry) (more bool)) error {
	for {
		watching, enough := context.WithCancel(ctx)
		_ = c.watch(watching, what, request, func(entries []Entry) {
			if !deliver(entries) {
				enough()
			}
		})
		enough()
		_, round, done := c.inRound(ctx)
		rest := time.NewTimer(c.wait - c.jitter("resting from "+what, c.wait/10+1))
		select {
		case <-ctx.Done():
		case <-round.Done():
		case <-wake:
		case <-rest.C:
		}
		rest.Stop()
		done()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

func (c *Client) keyPoll(key string) poll {
	return func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error) {
		pair, meta, err := c.api.KV().Get(key, q)
		if err != nil || pair == nil {
			return nil, meta, err
		}
		return []Entry{entryOf(pair)}, meta, nil
	}
}

func onlyEntry(entries []Entry) (e Entry, found bool) {
	if len(entries) == 0 {
		return Entry{}, false
	}
	return entries[0], true
}

// WatchPrefix is like WatchKey for all keys under prefix. Each call gets the full sorted list. need
// is as in List.
//
// Consul resends the full list after each write, so a large, busy prefix is rate-limited. An
// isolated change arrives immediately.
func (c *Client) WatchPrefix(ctx context.Context, prefix string, fn func([]Entry), need ...string) error {
	var l rateLimiter
	return c.watchRetrying(ctx, "watching all under "+prefix, prefixRetry, func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error) {
		pairs, meta, err := c.api.KV().List(prefix, q)
		if err == nil {
			err = c.checkUnfiltered(q.Context(), prefix, need, len(pairs), meta)
		}
		return entriesOf(pairs), meta, err
	}, func(entries []Entry) {
		fn(entries)
		if wait := l.after(len(entries), time.Now()); wait > 0 {
			_ = ctxtime.Sleep(ctx, wait) // the watch ends with the context
		}
	})
}

const (
	// perKey limits a watch to 4,000 keys per second on average. maxPause caps the delay, since
	// a coordinator waits only 2 s to see its own write.
	perKey   = 250 * time.Microsecond
	maxPause = 1500 * time.Millisecond
	// burst is how many responses pass undelayed after a quiet period, enough for a change to one
	// group.
	burst = 10
)

// rateLimiter is a rate limiter whose budget is spent until used.
type rateLimiter struct{ used time.Time }

// after returns the delay after a response with that many keys.
func (l *rateLimiter) after(keys int, now time.Time) time.Duration {
	cost := min(time.Duration(keys)*perKey, maxPause)
	if saved := now.Add(-burst * cost); l.used.Before(saved) {
		l.used = saved
	}
	l.used = l.used.Add(cost)
	return l.used.Sub(now)
}

// poll is one request of a watch.
type poll func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error)

// Limits of a watch's backoff during an outage. Thousands of agents watch single keys, and must not flood Consul when
// it returns. Only coordinators, proxies and commands watch prefixes, and clients need a proxy's routes to be current.
const (
	defaultRetry = 10 * time.Second
	prefixRetry  = 2 * time.Second
)

// watch repeats a blocking query. The first request returns immediately; each later
// one when something changed or the wait is over.
func (c *Client) watch(ctx context.Context, what string, request poll, deliver func([]Entry)) error {
	return c.watchRetrying(ctx, what, defaultRetry, request, deliver)
}

func (c *Client) watchRetrying(ctx context.Context, what string, retryLimit time.Duration, ask poll, deliver func([]Entry)) error {
	var (
		index     uint64
		seen      uint64 // the last index, kept across errors
		last      []Entry
		lastRound context.Context
		delivered bool
		failing   bool
		retry     = newBackoff(50*time.Millisecond, retryLimit, c.jitter, what)
		idle      = newBackoff(10*time.Millisecond, time.Second, c.jitter, what)
		refused   = refusals{retry: newBackoff(100*time.Millisecond, retryLimit, c.jitter, what)}
	)
	for ctx.Err() == nil {
		request, round, done := c.inRound(ctx)
		if round != lastRound { // RestartWatches can also come between two requests
			index, lastRound = 0, round
		}
		began := time.Now()
		stale := c.anyServer && index != 0 && began.After(refused.leaderUntil)
		entries, meta, wait, err := c.blockingQuery(request, what, index, stale, ask)
		done()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if round.Err() != nil { // the response may predate a restore
			continue
		}
		lags := err == nil && stale && (meta.LastIndex < seen || !meta.KnownLeader)
		var pause time.Duration
		if index != 0 {
			pause = refused.after((err != nil || lags) && time.Since(began) < time.Second)
		}
		if err != nil {
			failing = true
			c.onError(what, classify(ctx, what, err))
			// Consul may return with different state, so do not block.
			index = 0
			if ctxtime.Sleep(ctx, max(pause, retry.NextBackOff())) != nil {
				return ctx.Err()
			}
			continue
		}
		if lags {
			index = 0 // that server lags, or Consul was restored: the leader knows which
			continue
		}
		retry.Reset()
		if failing {
			failing = false
			c.onError(what, nil)
		}
		returnedEarly := index != 0 && meta.RequestTime < time.Second
		if meta.LastIndex < seen && c.onBack != nil {
			c.onBack()
		}
		seen = meta.LastIndex
		c.rounds.observe(seen)
		if index != 0 && meta.LastIndex == index && meta.RequestTime < wait {
			// An early return without a change can mean a snapshot restore, which answers open
			// queries from the old state. The new state may take long to reach this index (hazard
			// K4).
			index = 0
		} else {
			index = nextIndex(index, meta.LastIndex)
		}
		if delivered && slices.EqualFunc(last, entries, sameEntry) {
			// A missing key causes spurious wakeups (K4). Do not spin.
			if returnedEarly && ctxtime.Sleep(ctx, idle.NextBackOff()) != nil {
				return ctx.Err()
			}
			continue
		}
		idle.Reset()
		last, delivered = entries, true
		deliver(entries)
	}
	return ctx.Err()
}

// refusals paces a watch whose blocking queries fail immediately, although the consistent read before each succeeds.
// A broken local server does that: it forwards consistent reads to the leader, but answers stale ones from its own
// state, which may not even contain the token.
type refusals struct {
	retry    jitteredBackoff
	previous bool
	// leaderUntil is when the watch may use stale reads again.
	leaderUntil time.Time
}

// after records the outcome of a blocking query, and returns the delay before a retry.
func (r *refusals) after(refused bool) time.Duration {
	repeated := refused && r.previous
	r.previous = refused
	if !repeated {
		r.retry.Reset()
		return 0
	}
	r.leaderUntil = time.Now().Add(maxWait)
	return r.retry.NextBackOff()
}

// blockingQuery runs one query and also returns its wait time, which is jittered so that a fleet's
// watches do not return together.
func (c *Client) blockingQuery(
	ctx context.Context, what string, index uint64, stale bool, request poll,
) ([]Entry, *api.QueryMeta, time.Duration, error) {
	timeout := c.timeout
	q := &api.QueryOptions{WaitIndex: index, RequireConsistent: index == 0} // a consistent baseline for later responses
	if index > 0 {
		q.AllowStale = stale
		q.WaitTime = c.wait - c.jitter(what, c.wait/10+1)
		// Consul itself adds up to a sixteenth.
		timeout += q.WaitTime + q.WaitTime/16
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	entries, meta, err := request(q.WithContext(ctx))
	return entries, meta, q.WaitTime, err
}

// nextIndex follows Consul's rules for blocking queries: reset to 0 if the index went backwards,
// and otherwise use at least 1, since 0 does not block (hazard K4).
func nextIndex(had, got uint64) uint64 {
	if got < had {
		return 0
	}
	return max(got, 1)
}

func sameEntry(a, b Entry) bool {
	return a.Key == b.Key && a.Index == b.Index && a.CreateIndex == b.CreateIndex &&
		a.Session == b.Session && string(a.Value) == string(b.Value)
}

// jitteredBackoff is a backoff that doubles up to a limit, with ±50% jitter.
type jitteredBackoff struct {
	*backoff.ExponentialBackOff
	jitter Jitter
	what   string
}

func newBackoff(first, limit time.Duration, jitter Jitter, what string) jitteredBackoff {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval, b.MaxInterval, b.Multiplier, b.RandomizationFactor = first, limit, 2, 0
	return jitteredBackoff{b, jitter, what}
}

// NextBackOff returns the next delay.
func (b jitteredBackoff) NextBackOff() time.Duration {
	d := b.ExponentialBackOff.NextBackOff()
	return d/2 + b.jitter(b.what, d+1)
}

// rounds cancels and so restarts the requests of all watches together. The zero value is ready for
// concurrent use.
type rounds struct {
	mu      sync.Mutex
	current context.Context //nolint:containedctx // it stands for the requests that are open
	end     context.CancelFunc
	// highest is the highest index that a watch has received in the current round.
	highest uint64
}

func (r *rounds) observe(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.highest = max(r.highest, index)
}

// WatchedIndex returns the highest index that a watch has received since RestartWatches. If a later write gets a lower
// one, Consul has lost its state.
func (c *Client) WatchedIndex() uint64 {
	c.rounds.mu.Lock()
	defer c.rounds.mu.Unlock()
	return c.rounds.highest
}

// context returns a context that the next RestartWatches cancels.
func (r *rounds) context() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil {
		r.current, r.end = context.WithCancel(context.Background())
	}
	return r.current
}

// RestartWatches makes every watch reread immediately. Call it when Consul has lost its state: a query
// with an old index blocks until the new index catches up, for up to 10 minutes (hazard K4). Also call it when a
// server may have failed (hazard K11).
func (c *Client) RestartWatches() {
	c.rounds.mu.Lock()
	defer c.rounds.mu.Unlock()
	if c.rounds.end != nil {
		c.rounds.end()
		c.rounds.current, c.rounds.end, c.rounds.highest = nil, nil, 0
	}
}

// inRound returns the context for one watch request, and its round.
func (c *Client) inRound(ctx context.Context) (request, round context.Context, done func()) {
	round = c.rounds.context()
	request, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(round, cancel)
	return request, round, func() { stop(); cancel() }
}
