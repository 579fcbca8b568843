package keycopy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// maxAttempts is how often a key may change during its comparison before it counts as hot.
	maxAttempts = 4
	retryPause  = 20 * time.Millisecond
)

// suspect is a key that has not been shown to be equal yet.
type suspect struct {
	name     string
	attempts int
	// size is the most memory that it took on any server. hot is set once its contents are given up.
	size int64
	hot  bool
	// fieldExpiry is set once a server has a field expiry in this hash. From then on, all read it field by field.
	fieldExpiry atomic.Bool
	depth       depth
	// recorded has the replicas whose result was found at a lesser depth.
	recorded []*replica
}

func (sh *shard) batchOf(db int, keys []*suspect) batch {
	b := batch{from: sh, db: db}
	for _, k := range keys {
		b.names = append(b.names, k.name)
	}
	return b
}

// confirmInParts confirms keys in parts that the servers can read without a long delay.
func (w *walker) confirmInParts(ctx context.Context, db int, keys []*suspect) error {
	sizes := make([]int64, len(keys))
	servers := []*shard{w.master}
	for _, r := range w.working() {
		servers = append(servers, r.shard)
	}
	for _, server := range servers {
		replies, _ := server.batchOf(db, keys).measure(ctx) // confirm finds the cause of an error
		for i, r := range replies {
			size := sizeOf(r)
			keys[i].size = max(keys[i].size, size)
			if size <= w.MaxBytes {
				sizes[i] = max(sizes[i], size)
			}
		}
	}
	for _, part := range splitBySize(keys, sizes, w.partBytes()) {
		if err := w.confirm(ctx, db, part, sum(sizes[:len(part)])); err != nil {
			return err
		}
		sizes = sizes[len(part):]
	}
	return nil
}

// confirm records a result for each key. A difference counts only if the key did not change on the master from before
// the replica caught up until after it was read. bytes is the size of the keys together.
func (w *walker) confirm(ctx context.Context, db int, keys []*suspect, bytes int64) error {
	if len(keys) == 0 {
		return nil
	}
	if err := w.pace(ctx, bytes/bytesPerKey); err != nil {
		return err
	}
	var a *attempt
	if err := whileBusy(ctx, func() (err error) { a, err = w.attempt(ctx, db, keys); return err }); err != nil {
		return err
	}
	var changed, unsure, large []*suspect
	for i, k := range keys {
		f := w.judge(a, i)
		switch settled := !f.doubtful || f.steady && a.untouched; {
		case settled && k.hot:
			f.markHot(func(how string) bool { return how == Oversized })
		case settled:
			if k.depth < inPieces && k.deepen(f, Oversized) {
				large = append(large, k)
			}
		case f.steady && len(keys) > 1: // the write that WATCH saw may have been to another key
			unsure = append(unsure, k)
			continue
		case k.attempts+1 < maxAttempts:
			k.attempts, changed = k.attempts+1, append(changed, k)
			continue
		case w.Settle != nil && len(w.deferred) < maxNamed:
			w.deferred = append(w.deferred, deferredKey{w, db, k})
			continue
		default:
			f.markHot(func(how string) bool { return how != "" && how != Moving })
			// The length is quicker to read than the contents, so it may fit between two writes.
			if k.depth == atOnce && k.size > smallKey && k.deepen(f, Hot) {
				k.hot, large = true, append(large, k)
			}
		}
		w.record(Key{db, k.name}, f)
	}
	for _, part := range [][]*suspect{unsure[:len(unsure)/2], unsure[len(unsure)/2:], changed} {
		if err := w.confirm(ctx, db, part, bytes*int64(len(part))/int64(len(keys))); err != nil {
			return err
		}
	}
	for alone := range slices.Chunk(large, 1) { // a write to another key must not interrupt the pieces
		if err := w.confirm(ctx, db, alone, 0); err != nil {
			return err
		}
	}
	return nil
}

// deepen reports whether any replica has the result open. If so, it removes those replicas from f, and moves the key
// to the next depth.
func (k *suspect) deepen(f finding, open string) bool {
	if !slices.Contains(slices.Collect(maps.Values(f.how)), open) {
		return false
	}
	maps.DeleteFunc(f.how, func(_ *replica, how string) bool { return how == open })
	k.depth, k.attempts, k.recorded = k.depth+1, 0, slices.AppendSeq(k.recorded, maps.Keys(f.how))
	return true
}

// deferredKey is a hot key, with the walker that found it.
type deferredKey struct {
	walker *walker
	db     int
	*suspect
}

// settle calls Settle and confirms the deferred keys, if there are any.
func (c *comparison) settle(ctx context.Context) error {
	if len(c.deferred) == 0 {
		return nil
	}
	if err := c.Settle(ctx); err != nil {
		return err
	}
	c.Settle, c.Rate = nil, 0
	batches := map[deferredKey][]*suspect{}
	for _, k := range c.deferred {
		at := deferredKey{walker: k.walker, db: k.db}
		k.attempts, k.depth = 0, atOnce // so that the smaller keys, and then the length, come first
		batches[at] = append(batches[at], k.suspect)
	}
	for at, keys := range batches {
		if err := at.walker.confirmInParts(ctx, at.db, keys); err != nil {
			return err
		}
	}
	return nil
}

// attempt holds the reads of some keys: from the master, from the replicas once they had caught up, and, if any key
// was not equal, from the master again.
type attempt struct {
	keys          []*suspect
	before, after []state
	replicas      []*replica
	states        [][]state
	// now is the latest of the servers' clocks after the reads.
	now time.Time
	// untouched is set if no client wrote to any of the keys meanwhile, not even to restore the same value.
	untouched bool
	// undoable has the parts of a stream that a client may have changed and changed back, which WATCH does not see.
	undoable []string
}

func (w *walker) attempt(ctx context.Context, db int, keys []*suspect) (*attempt, error) {
	watch, err := w.master.watch(ctx, db, keys)
	if err != nil {
		return nil, err
	}
	defer watch.abandon()
	calls, err := w.master.commandStats(ctx)
	if err != nil {
		return nil, err
	}
	a, servers := &attempt{keys: keys}, int64(1+len(w.working()))
	o := readOptions{maxBytes: w.MaxBytes, betweenPieces: func(ctx context.Context, bytes int64) error {
		if watch.touched(ctx) {
			return errTouched
		}
		return w.pace(ctx, bytes/bytesPerKey/servers) // the rate counts a key once for all servers
	}}
	if a.before, err = w.master.states(ctx, db, keys, o); err != nil {
		return nil, err
	}
	a.replicas, a.states, err = readReplicas(ctx, w.comparison, &a.now, func(r *replica) ([]state, error) {
		return r.states(ctx, db, keys, o)
	})
	if err != nil {
		return nil, err
	}
	a.after = a.before
	for i := range keys {
		if !w.judge(a, i).doubtful {
			continue
		}
		if a.after, err = w.master.states(ctx, db, keys, o); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(a.before, func(s state) bool { return s.kind == "stream" }) {
			if a.undoable, err = w.undoableSince(ctx, calls); err != nil {
				return nil, err
			}
		}
		now, err := w.master.checkUnchanged(ctx)
		if err != nil {
			return nil, err
		}
		a.now = later(a.now, now)
		break
	}
	a.untouched, err = watch.end(ctx)
	return a, err
}

// readReplicas calls read for all replicas at the same time, once they have caught up, and advances now to their clocks. It
// returns the replicas that have not failed meanwhile, with their results.
func readReplicas[T any](ctx context.Context, c *comparison, now *time.Time, read func(*replica) (T, error),
) (working []*replica, results []T, _ error) {
	replicas, err := c.catchUp(ctx)
	if err != nil {
		return nil, nil, err
	}
	all, after, failures := make([]T, len(replicas)), make([]info, len(replicas)), make([]error, len(replicas))
	var reads sync.WaitGroup
	for i, r := range replicas {
		reads.Go(func() {
			if failures[i] = whileBusy(ctx, func() (err error) { all[i], err = read(r); return err }); failures[i] == nil {
				after[i], failures[i] = c.checkReplica(ctx, r)
			}
		})
	}
	reads.Wait()
	for i, r := range replicas {
		if failures[i] == nil {
			working, results, *now = append(working, r), append(results, all[i]), later(*now, after[i])
		} else if err := c.fail(ctx, r, failures[i]); err != nil {
			return nil, nil, err
		}
	}
	return working, results, nil
}

// later returns the later of t and the time of an INFO reply.
func later(t time.Time, i info) time.Time {
	return time.UnixMicro(max(t.UnixMicro(), i.number("server_time_usec")))
}

// finding is the result of one attempt for one key.
type finding struct {
	// how has a Difference.How, or "" if equal, for each replica to which the key counts.
	how map[*replica]string
	// doubtful is set if how holds only if the key did not change. steady is set if its value was the same afterwards.
	doubtful, steady bool
	// agreed is set if there are several replicas, and they equal each other.
	agreed bool
}

func (w *walker) judge(a *attempt, i int) finding {
	before, after := a.before[i], a.after[i]
	f := finding{how: map[*replica]string{}, agreed: len(a.replicas) > 1}
	again := before.differs(after, a.now, func(x, y int64) bool { return w.master.sameExpiry(w.master, x, y) })
	f.steady = again == "" || again == Oversized || again == absent
	for n, r := range a.replicas {
		theirs := a.states[n][i]
		if n > 0 {
			among := a.states[0][i].differs(theirs, a.now, w.sameExpiry)
			sameLength := among == Oversized && a.keys[i].depth == byLength
			f.agreed = f.agreed && (among == "" || among == absent || sameLength)
		}
		// Each key counts in one walk only: the master's if the master has it, and otherwise the replica's.
		ownWalk := w.extra == nil && before.kind != noKey || w.extra == r && before.kind == noKey
		how := before.differs(theirs, a.now, w.sameExpiry)
		if ownWalk && how != absent && !slices.Contains(a.keys[i].recorded, r) {
			f.how[r] = how
			f.doubtful = f.doubtful || how != "" && how != Oversized && how != NotCompared
			unproven := how == Hot || how == OtherValue && before.differsOnlyIn(theirs.content, a.undoable)
			f.steady = f.steady && !unproven
		}
	}
	return f
}

// markHot replaces the results that writes have left unconfirmed.
func (f *finding) markHot(unconfirmed func(how string) bool) {
	for r, how := range f.how {
		if unconfirmed(how) {
			f.how[r] = Hot
		}
	}
}

func (sh *shard) commandStats(ctx context.Context) (info, error) {
	reply, err := sh.do(ctx, "INFO", "commandstats")
	return parseInfo(replyText(reply)), err
}

// calls returns a text that changes whenever the server runs one of the commands, which are separated by spaces.
func (sh *shard) calls(ctx context.Context, commands string) (counts string, _ error) {
	stats, err := sh.commandStats(ctx)
	for name := range strings.FieldsSeq(commands) {
		counts += stats["cmdstat_"+name] + " "
	}
	return counts, err
}

// compareFunctions records the libraries that differ, unless clients keep changing them.
func (c *comparison) compareFunctions(ctx context.Context) error {
	const changes = "function|load function|delete function|flush function|restore"
	for n := 1; ; n++ {
		var ours map[string]string
		var replicas []*replica
		var theirs []map[string]string
		before, err := c.master.calls(ctx, changes)
		if err == nil {
			err = whileBusy(ctx, func() (err error) { ours, err = c.master.functions(ctx); return err })
		}
		if err == nil {
			replicas, theirs, err = readReplicas(ctx, c, new(time.Time), func(r *replica) (map[string]string, error) {
				return r.functions(ctx)
			})
		}
		if err != nil {
			return err
		}
		after, err := c.master.calls(ctx, changes)
		equal := !slices.ContainsFunc(theirs, func(libraries map[string]string) bool { return !maps.Equal(ours, libraries) })
		switch {
		case err != nil, equal:
			return err
		case before == after:
			recordLibraries(replicas, ours, theirs)
			return nil
		case n == maxAttempts:
			for i, r := range replicas {
				r.diff.LibrariesHot = !maps.Equal(ours, theirs[i])
			}
			return nil
		}
		if err := ctxtime.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}
