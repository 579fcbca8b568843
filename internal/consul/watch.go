package consul

import (
	"context"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/consul/api"
)

// WatchKey calls fn with the key as it stands, and again each time that it was
// written, locked, released, made or deleted. Several changes in quick succession
// may come as one. It returns only when ctx ends, with ctx's error.
//
// While Consul is out nothing is called but Options.OnError: silence is not a
// deletion. A key that nobody has made yet costs a request for every write to
// Consul's KV store, so create watched keys beforehand (hazard K4).
func (c *Client) WatchKey(ctx context.Context, key string, fn func(e Entry, found bool)) error {
	return c.watch(ctx, "watching "+key, c.keyPoll(key), func(entries []Entry) { fn(only(entries)) })
}

// FollowKey is WatchKey for as long as fn says that it waits for more. Then it asks nothing until
// it is woken, or a watch's longest wait is over, and looks anew: a record that changes often and
// that many clients need now and then wakes only those that wait for it.
func (c *Client) FollowKey(ctx context.Context, key string, wake <-chan struct{}, fn func(e Entry, found bool) (more bool)) error {
	return c.follow(ctx, "watching "+key, wake, c.keyPoll(key), func(entries []Entry) bool { return fn(only(entries)) })
}

func (c *Client) follow(ctx context.Context, what string, wake <-chan struct{}, ask poll, tell func([]Entry) (more bool)) error {
	for {
		watching, enough := context.WithCancel(ctx)
		_ = c.watch(watching, what, ask, func(entries []Entry) {
			if !tell(entries) {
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

// only is the one entry that there can be.
func only(entries []Entry) (e Entry, found bool) {
	if len(entries) == 0 {
		return Entry{}, false
	}
	return entries[0], true
}

// WatchPrefix is WatchKey for all keys that begin with prefix: each call gets the
// whole list, in the order of the names. need is as in List.
//
// Consul sends the whole list after each write. So a large folder that changes all the time is asked for
// at a pace, and a single change is heard of at once.
func (c *Client) WatchPrefix(ctx context.Context, prefix string, fn func([]Entry), need ...string) error {
	var p pace
	return c.watch(ctx, "watching all under "+prefix, func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error) {
		pairs, meta, err := c.api.KV().List(prefix, q)
		if err == nil {
			err = c.unfiltered(q.Context(), prefix, need, len(pairs), meta)
		}
		return entriesOf(pairs), meta, err
	}, func(entries []Entry) {
		fn(entries)
		if wait := p.after(len(entries), time.Now()); wait > 0 {
			sleep(ctx, wait)
		}
	})
}

const (
	// perKey has a watch read 4,000 keys a second, over time. longestPause is for larger folders: a
	// coordinator waits 2 s for a watch to show its own write.
	perKey       = 250 * time.Microsecond
	longestPause = 1500 * time.Millisecond
	// burst is how many answers in a row come without a pause, after a quiet time: a change of one
	// group takes fewer.
	burst = 10
)

// pace is the time up to which the answers so far have used their share.
type pace struct{ used time.Time }

// after is how long to wait after an answer of so many keys.
func (p *pace) after(keys int, now time.Time) time.Duration {
	cost := min(time.Duration(keys)*perKey, longestPause)
	if saved := now.Add(-burst * cost); p.used.Before(saved) {
		p.used = saved
	}
	p.used = p.used.Add(cost)
	return p.used.Sub(now)
}

// poll is one request of a watch.
type poll func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error)

// watch repeats a blocking query. The first request returns at once; each later
// one when something changed or the wait is over.
func (c *Client) watch(ctx context.Context, what string, ask poll, tell func([]Entry)) error {
	var (
		index   uint64
		seen    uint64 // the last index, also over errors
		last    []Entry
		told    bool
		failing bool
		retry   = newBackoff(50*time.Millisecond, 10*time.Second, c.jitter, what)
		idle    = newBackoff(10*time.Millisecond, time.Second, c.jitter, what)
	)
	for ctx.Err() == nil {
		request, round, done := c.inRound(ctx)
		entries, meta, wait, err := c.blockingQuery(request, what, index, ask)
		done()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if round.Err() != nil { // its answer may be one of the state that was
			index = 0
			continue
		}
		if err != nil {
			failing = true
			c.onError(what, classify(ctx, what, err))
			// The state may be another one when Consul is back: look at once.
			index = 0
			if !sleep(ctx, retry.NextBackOff()) {
				return ctx.Err()
			}
			continue
		}
		if c.anyServer && index != 0 && (meta.LastIndex < seen || !meta.KnownLeader) {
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
		if index != 0 && meta.LastIndex == index && meta.RequestTime < wait {
			// Woken without news: Consul lets go of its queries when a snapshot is
			// restored, and answers from the state that was. In the new one this
			// index may not come for long (hazard K4).
			index = 0
		} else {
			index = nextIndex(index, meta.LastIndex)
		}
		if told && slices.EqualFunc(last, entries, sameEntry) {
			// Woken for nothing: a missing key (K4). Do not spin.
			if returnedEarly && !sleep(ctx, idle.NextBackOff()) {
				return ctx.Err()
			}
			continue
		}
		idle.Reset()
		last, told = entries, true
		tell(entries)
	}
	return ctx.Err()
}

// blockingQuery asks with a wait that is a little different each time, so that a
// fleet's watches do not come back together; it gives that wait too.
func (c *Client) blockingQuery(ctx context.Context, what string, index uint64, ask poll) ([]Entry, *api.QueryMeta, time.Duration, error) {
	timeout := c.timeout
	q := &api.QueryOptions{WaitIndex: index, RequireConsistent: index == 0} // the first answer is current: all later ones are held to it
	if index > 0 {
		q.AllowStale = c.anyServer
		q.WaitTime = c.wait - c.jitter(what, c.wait/10+1)
		// Consul itself adds up to a sixteenth.
		timeout += q.WaitTime + q.WaitTime/16
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	entries, meta, err := ask(q.WithContext(ctx))
	return entries, meta, q.WaitTime, err
}

// nextIndex follows Consul's rules for blocking queries: an index that went
// backwards means that its state is another one, so start at 0; and never wait
// on 0, which would not wait at all (hazard K4).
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

// retries are the waits between attempts: they double from first to most, and each
// is taken at random between its half and one and a half of it.
type retries struct {
	*backoff.ExponentialBackOff
	jitter Jitter
	what   string
}

func newBackoff(first, most time.Duration, jitter Jitter, what string) retries {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval, b.MaxInterval, b.Multiplier, b.RandomizationFactor = first, most, 2, 0
	return retries{b, jitter, what}
}

// NextBackOff gives the next wait.
func (r retries) NextBackOff() time.Duration {
	d := r.ExponentialBackOff.NextBackOff()
	return d/2 + r.jitter(r.what, d+1)
}

// sleep waits for d and gives false when ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
