// Package flushes turns the calls of FLUSHALL and FLUSHDB on a master into events. It compares the server's call counters
// from one poll to the next, and performs no I/O.
//
// From Redis 7.4, a synchronous flush removes the keys immediately, but is counted only once a thread has freed them, and
// only if its client is still connected. Such a flush is recognized by the keys that it leaves to that thread.
package flushes

import (
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	// margin is subtracted from the last poll before a flush. A restore to a second can include writes of its first 100 ms,
	// and goes by the coordinator's clock.
	margin = 250 * time.Millisecond
	// After an event, further flushes are added up for a pause. It grows by pauseFactor from minPause to maxPause, until
	// there has been no flush for quietPeriod.
	minPause, maxPause, quietPeriod = 10 * time.Second, time.Hour, 10 * time.Minute
	pauseFactor                     = 6
	// trimPeriod is how long after an atomic slot migration a server may still drop the keys of those slots.
	trimPeriod = time.Minute
	// minLargeKey is the fewest bytes of a key that goes to the background thread without a flush.
	minLargeKey = 1 << 10
)

// Watch follows one server. The zero value is ready to use.
type Watch struct {
	// last is the previous poll, if the server was a master then.
	last *poll
	// all, db and unnamed count the flushes that have no event yet. before is a server time before the first of them.
	all, db, unnamed int64
	before           time.Time
	// freeing is a flush that the server may still count, or nil.
	freeing    *uncounted
	migratedAt time.Time

	flushedAt, reportedAt time.Time
	pause                 time.Duration
}

// uncounted is a flush that was recognized by its effect.
type uncounted struct {
	// after is the server time of the preceding poll. freed is the value of Flushes.Freed at which the flush is complete.
	after time.Time
	freed int64
}

type poll struct {
	runID, replID string
	at            time.Time
	commands      int64
	flushes       redis.Flushes
}

// Observe records a poll of the server on node, and returns an event if one is due. info is nil if it did not respond.
func (w *Watch) Observe(now time.Time, g *fleet.InstanceGoal, node string, info *redis.Info) (_ fleet.Event, due bool) {
	if info != nil { // a large flush can block the server for several polls
		w.count(now, info)
	}
	if w.unreported() == 0 {
		return fleet.Event{}, false
	}
	if now.Sub(w.reportedAt) < w.pause && now.Sub(w.flushedAt) < quietPeriod {
		return fleet.Event{}, false
	}
	e := w.event(g, node)
	w.all, w.db, w.unnamed, w.reportedAt = 0, 0, 0, now
	w.pause = min(max(w.pause*pauseFactor, minPause), maxPause)
	return e, true
}

// count adds the flushes between two polls of a master. A replica also counts those of its master, and some engines those
// in the AOF that they load.
func (w *Watch) count(now time.Time, info *redis.Info) {
	last := w.last
	w.last = nil
	if info.Role == fleet.RoleMaster && !info.Loading {
		w.last = &poll{info.RunID, info.ReplID, info.Time, info.Commands, info.Flushes}
	}
	if last == nil || w.last == nil || last.runID != info.RunID {
		w.addUncounted(now)
		return
	}
	is, was := info.Flushes, last.flushes
	if is.Migrations > was.Migrations {
		w.migratedAt = now
	}
	reset := info.Commands < last.commands || is.All < was.All || is.DB < was.DB || is.Own < was.Own ||
		is.Freed < was.Freed || is.OtherwiseFreed < was.OtherwiseFreed
	if reset { // by CONFIG RESETSTAT
		was = redis.Flushes{}
	}
	all, db := max(0, is.All-was.All-(is.Own-was.Own)), is.DB-was.DB
	switch {
	case all+db > 0:
		after := last.at
		if w.freeing != nil {
			after, w.freeing = w.freeing.after, nil
		}
		w.note(now, after)
		w.all, w.db = w.all+all, w.db+db
		return
	case w.freeing != nil && (reset || was.Freed >= w.freeing.freed): // the server has had a poll's time to count it
		w.addUncounted(now)
	}
	// A restore, a full sync and a slot migration drop keys in the same way. Valkey counts every flush immediately.
	explained := is.Own > was.Own || last.replID != info.ReplID || now.Sub(w.migratedAt) < trimPeriod
	if w.freeing == nil && !explained && info.Engine != fleet.EngineValkey && droppedDatabase(was, is) {
		w.freeing = &uncounted{after: last.at, freed: is.Freed + is.Freeing}
	}
}

// droppedDatabase reports whether most keys of a database went to the background thread, and only a flush explains that.
// Clients may have deleted some keys before the flush, and added some since.
func droppedDatabase(was, is redis.Flushes) bool {
	freed := is.Freed + is.Freeing - (was.Freed + was.Freeing)
	unexplained := freed - (is.OtherwiseFreed - was.OtherwiseFreed)
	for db, keys := range was.Keys {
		mostGone, mostSmall := 2*is.Keys[db] <= keys, was.DataBytes > 0 && 2*was.DataBytes < keys*minLargeKey
		if mostGone && (2*unexplained > keys || mostSmall && 2*freed > keys) {
			return true
		}
	}
	return false
}

// addUncounted stops waiting for the server to count a flush, if there is one.
func (w *Watch) addUncounted(now time.Time) {
	if w.freeing != nil {
		w.note(now, w.freeing.after)
		w.unnamed, w.freeing = w.unnamed+1, nil
	}
}

// note records the times of flushes that are about to be added. after is the server time of the poll before them.
func (w *Watch) note(now, after time.Time) {
	if w.unreported() == 0 {
		w.before = after.Add(-margin)
	}
	if now.Sub(w.flushedAt) >= quietPeriod {
		w.pause = 0
	}
	w.flushedAt = now
}

func (w *Watch) unreported() int64 { return w.all + w.db + w.unnamed }

func (w *Watch) event(g *fleet.InstanceGoal, node string) fleet.Event {
	what, first, shards := "FLUSHALL ran", "it", ""
	switch {
	case w.unnamed > 0:
		what = "FLUSHALL or FLUSHDB ran"
	case w.all == 0:
		what = "FLUSHDB ran"
	case w.db > 0:
		what = "FLUSHALL and FLUSHDB ran"
	}
	if n := w.unreported(); n > 1 {
		what, first = fmt.Sprintf("%s %d times", what, n), "the first call"
	}
	what += " on " + node
	if g.Cluster != nil {
		_, shard := g.Cluster.Own()
		what, shards = fmt.Sprintf("%s, in shard %d", what, shard.Number), " (or the earliest time of all shards)"
	}
	severity := fleet.SeverityWarning
	if isCache := strings.HasPrefix(strings.ToLower(g.Config.Value("maxmemory-policy")), "allkeys-"); isCache {
		severity = fleet.SeverityInfo
	}
	return fleet.Event{Group: g.Group, Code: fleet.CodeFlushed, Severity: severity, What: what,
		Why: fmt.Sprintf("with a backup log, restore --to %s%s returns the data from before %s; "+
			"if it came through a proxy, an admin can see the client with: redfleet clients %s",
			w.before.UTC().Format(time.RFC3339), shards, first, g.Group)}
}
