package keycopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// These defaults keep a comparison from delaying clients. A server answers no client while it reads a value.
const (
	DefaultRate     = 10_000
	DefaultMaxBytes = 4 << 20
)

// ReplicaOptions are the parameters of CompareReplicas.
type ReplicaOptions struct {
	// Types selects keys by the name that TYPE returns. If it is empty, all keys and function libraries are compared.
	Types []string
	// Rate limits the keys per second, unless it is 0. A large key counts once for each KiB.
	Rate int
	// MaxBytes is the size in memory above which a key is read in pieces, or is oversized if its type has no commands
	// for that. If it is 0, DefaultMaxBytes applies.
	MaxBytes int64
	// Settle, if set, is called once after the scan if keys are hot. Up to 1,000 of them then get further attempts
	// without a rate limit, for which Settle can pause writes.
	Settle func(context.Context) error
	// Standby is set if the master is itself a replica of another site.
	Standby bool
	// Progress, if set, receives the number of the master's keys read so far. It is never called concurrently.
	Progress func(keys int64)
}

// CompareReplicas compares the master of sh with each of its replicas while they serve, and returns the results in the
// order of sh.Replicas. It writes nothing. It returns ErrChanged if the master fails or is replaced. The failure of a
// replica only sets the Err of its result.
//
// A first pass reads all but the largest keys from all servers without coordination, which shows most of them to be equal. Only the
// others take the slower steps of confirm.
func CompareReplicas(ctx context.Context, sh Shard, o ReplicaOptions) ([]ReplicaDiff, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // closes the connections
	master, err := openLive(ctx, sh, sh.Master, 0)
	if err != nil {
		return nil, err
	}
	master.standby = o.Standby
	o.MaxBytes = cmp.Or(o.MaxBytes, DefaultMaxBytes)
	c := &comparison{ReplicaOptions: o, master: master}
	for _, server := range sh.Replicas {
		r := &replica{named: map[Key]bool{}}
		r.shard, r.diff.Err = openLive(ctx, sh, server, 0)
		if r.diff.Err == nil {
			r.limited, r.diff.Err = openLive(ctx, sh, server, 2*batchBytes)
		}
		c.replicas = append(c.replicas, r)
	}
	if _, err := c.catchUp(ctx); err != nil {
		return nil, err
	}
	g, walking := errgroup.WithContext(ctx)
	walked := make(chan struct{})
	g.Go(func() error {
		defer close(walked)
		return c.walk(walking, nil)
	})
	for _, r := range c.working() {
		g.Go(func() error {
			if !c.mayHaveExtraKeys(walking, r, walked) {
				return nil
			}
			return c.walk(walking, r)
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if err := c.settle(ctx); err != nil {
		return nil, err
	}
	if len(o.Types) == 0 {
		if err := c.compareFunctions(ctx); err != nil {
			return nil, err
		}
	}
	if _, err := c.catchUp(ctx); err != nil { // also notices a restart, after which a scan can miss keys
		return nil, err
	}
	return c.results(), nil
}

// openLive connects to one server of sh, until ctx is done.
func openLive(ctx context.Context, sh Shard, server Server, maxReply int64) (*shard, error) {
	side, err := Open(ctx, Shard{Master: server, Slots: sh.Slots, noTouch: true, maxReply: maxReply})
	if err != nil {
		return nil, err
	}
	return side.shards[0], nil
}

// comparison is one run of CompareReplicas.
type comparison struct {
	ReplicaOptions
	master   *shard
	replicas []*replica
	// confirming is held during confirm, which limits the memory in use and the load on the servers.
	confirming sync.Mutex
	// deferred, under confirming, holds the hot keys that wait for Settle.
	deferred []deferredKey
	// streamWrites, under confirming, caches the master's commands that write to streams.
	streamWrites []string

	// mu guards keys and the results of the replicas.
	mu   sync.Mutex
	keys int64
}

// working returns the replicas that have not failed.
func (c *comparison) working() []*replica {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r.diff.Err != nil })
}

// fail excludes r from the rest of the comparison. It returns an error if the cause is a change of master.
func (c *comparison) fail(ctx context.Context, r *replica, cause error) error {
	if errors.As(cause, new(promotedError)) {
		return cause
	}
	if _, err := c.master.checkUnchanged(ctx); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.diff.Err == nil {
		r.diff.Err = cause
	}
	return nil
}

// catchUp waits until the replicas have run all that the master has run so far, and returns those that have.
func (c *comparison) catchUp(ctx context.Context) ([]*replica, error) {
	now, err := c.master.checkUnchanged(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range c.working() {
		r.reached = now.number("master_repl_offset")
		err := c.master.await(ctx, r.link, r.reached)
		if err == nil {
			_, err = c.checkReplica(ctx, r)
		}
		if err != nil {
			if err := c.fail(ctx, r, err); err != nil {
				return nil, err
			}
		}
	}
	return c.working(), nil
}

// checkReplica returns the INFO of r, or an error if it no longer has the master's history.
func (c *comparison) checkReplica(ctx context.Context, r *replica) (info, error) {
	now, err := r.info(ctx)
	switch {
	case err != nil:
		return nil, err
	case now["role"] == "master":
		return nil, promotedError{r.server}
	case now["run_id"] != r.began["run_id"] || now["master_replid"] != c.master.began["master_replid"]:
		return nil, fmt.Errorf("%s restarted or changed its master during the comparison", r.server)
	case now.number("slave_repl_offset") < r.reached: // a full sync that fails can leave it empty
		return nil, fmt.Errorf("%s began a full sync during the comparison", r.server)
	}
	return now, nil
}

// walk compares the keys of the master, or if extra is set, the keys of that replica which the master lacks.
func (c *comparison) walk(ctx context.Context, extra *replica) error {
	w := &walker{comparison: c, extra: extra, from: c.master}
	if extra != nil {
		w.from = extra.shard
	}
	now, err := w.from.info(ctx)
	for _, db := range now.databases() {
		if err == nil {
			err = w.walkDatabase(ctx, db)
		}
	}
	if err != nil && extra != nil {
		return c.fail(ctx, extra, err)
	} else if err != nil {
		return err
	}
	return w.pace(ctx, 1) // waits for the last reads too, since another shard or comparison may follow
}

// walker scans the keys of one server.
type walker struct {
	*comparison
	from  *shard
	extra *replica

	pacing sync.Mutex
	// due is when the rate allows the next read.
	due time.Time
	// pending, under confirming, collects keys for confirm, so that a lagging replica is not awaited for each batch.
	pending []*suspect
}

const (
	// bytesPerKey is the size that counts as one key in the rate.
	bytesPerKey = 1 << 10
	// batchesPerSecond spreads a limited rate over many short pipelines, because clients wait while one runs.
	batchesPerSecond = 400
)

func (c *comparison) batchKeys() int {
	if c.Rate <= 0 {
		return batchKeys
	}
	return min(max(c.Rate/batchesPerSecond, 1), batchKeys)
}

// partBytes is how much the servers can read at once without a long delay.
func (c *comparison) partBytes() int64 {
	if c.Rate <= 0 {
		return batchBytes
	}
	return max(int64(c.batchKeys())*bytesPerKey, pieceBytes)
}

// pace waits until the rate allows for the reads so far, and then adds a number of keys to those. The time that it takes
// to read them is thus part of the next wait.
func (w *walker) pace(ctx context.Context, keys int64) error {
	if w.Rate <= 0 || keys == 0 {
		return nil
	}
	const maxCredit = 10 * time.Millisecond // makes up for oversleeping, but allows no long burst
	w.pacing.Lock()
	if earliest := time.Now().Add(-maxCredit); w.due.Before(earliest) {
		w.due = earliest
	}
	wait := time.Until(w.due)
	w.due = w.due.Add(time.Duration(keys) * time.Second / time.Duration(w.Rate))
	w.pacing.Unlock()
	return ctxtime.Sleep(ctx, wait)
}

func (w *walker) walkDatabase(ctx context.Context, db int) error {
	scan := func(ctx context.Context, take func(batch) error) error { return w.scan(ctx, db, take) }
	err := runBatches(ctx, scan, func(ctx context.Context, b batch) error {
		screen := w.screen
		if w.extra != nil {
			screen = w.absentFromMaster
		}
		doubtful, err := screen(ctx, b)
		if err != nil || len(doubtful) == 0 {
			return err
		}
		return w.enqueue(ctx, db, doubtful, w.batchKeys())
	})
	if err != nil {
		return err
	}
	return w.enqueue(ctx, db, nil, 1)
}

// scan calls take for each batch of the selected keys, at the rate.
func (w *walker) scan(ctx context.Context, db int, take func(batch) error) (err error) {
	const skippedPerKey = 8 // passing over a key of another type costs the server far less than reading it
	kinds, count := w.Types, min(w.batchKeys()*skippedPerKey, batchKeys)
	if len(kinds) == 0 {
		kinds, count = []string{""}, w.batchKeys()
	}
	for _, kind := range kinds {
		for cursor, more := "0", true; more && len(w.subjects(w.working())) > 0; more = cursor != "0" {
			var names []string
			err = whileBusy(ctx, func() (err error) {
				page, next, err := w.from.scan(ctx, db, cursor, count, kind)
				if err == nil {
					names, cursor = page, next
				}
				return err
			})
			if err != nil {
				return err
			}
			for some := range slices.Chunk(names, w.batchKeys()) {
				if err := errors.Join(w.pace(ctx, int64(len(some))), take(batch{w.from, db, some})); err != nil {
					return err
				}
			}
			if err := w.pace(ctx, int64(max(count/skippedPerKey-len(names), 0))); err != nil {
				return err
			}
		}
	}
	return nil
}

// subjects returns those of the replicas for which this walk records results.
func (w *walker) subjects(replicas []*replica) []*replica {
	return slices.DeleteFunc(slices.Clone(replicas), func(r *replica) bool { return w.extra != nil && r != w.extra })
}

// enqueue adds names to the pending keys, and confirms those if there are enough.
func (w *walker) enqueue(ctx context.Context, db int, names []string, enough int) error {
	w.confirming.Lock()
	defer w.confirming.Unlock()
	for _, name := range names {
		w.pending = append(w.pending, &suspect{name: strings.Clone(name)})
	}
	if len(w.pending) < enough {
		return nil
	}
	keys := w.pending
	w.pending = nil
	return w.confirmInParts(ctx, db, keys)
}

// relativeExpiryDrift is the tolerance, in milliseconds, for an expiry that was replicated as a TTL. A replica counts
// that from when it runs the command.
const relativeExpiryDrift = 60_000

// sameExpiry reports whether the master and a replica have the same expiry, as far as replication preserves it. The
// drift from Redis 6.2 stays in the keys after an upgrade, so no version is held to the millisecond.
func (c *comparison) sameExpiry(ours, theirs int64) bool {
	if strings.HasPrefix(c.master.began["redis_version"], "6.") {
		return nearExpiry(ours, theirs, relativeExpiryDrift)
	}
	return nearExpiry(ours, theirs, expiryTolerance)
}

// whileBusy repeats read while a server refuses it because of a script, for at most a pipeline's timeout.
func whileBusy(ctx context.Context, read func() error) error {
	for end := time.Now().Add(pipelineTimeout); ; {
		err := read()
		if !hasCode(err, "BUSY") || time.Now().After(end) || ctxtime.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}
