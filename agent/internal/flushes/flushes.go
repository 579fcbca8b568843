// Package flushes turns the calls of FLUSHALL and FLUSHDB on a master into events. It compares the server's call counters
// from one poll to the next, and performs no I/O.
package flushes

import (
	"fmt"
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
)

// Watch follows one server. The zero value is ready to use.
type Watch struct {
	// last is the previous poll, if the server was a master then.
	last *poll
	// all and db count the flushes that have no event yet. before is a server time before the first of them.
	all, db int64
	before  time.Time

	flushedAt, reportedAt time.Time
	pause                 time.Duration
}

type poll struct {
	runID    string
	at       time.Time
	commands int64
	flushes  redis.Flushes
}

// Observe records a poll of the server on node, and returns an event if one is due. info is nil if it did not respond.
func (w *Watch) Observe(now time.Time, g *fleet.InstanceGoal, node string, info *redis.Info) (_ fleet.Event, due bool) {
	if info != nil { // a large flush can block the server for several polls
		w.count(now, info)
	}
	if w.all+w.db == 0 {
		return fleet.Event{}, false
	}
	if now.Sub(w.reportedAt) < w.pause && now.Sub(w.flushedAt) < quietPeriod {
		return fleet.Event{}, false
	}
	e := w.event(g, node)
	w.all, w.db, w.reportedAt = 0, 0, now
	w.pause = min(max(w.pause*pauseFactor, minPause), maxPause)
	return e, true
}

// count adds the flushes between two polls of a master. A replica also counts those of its master, and some engines those
// in the AOF that they load.
func (w *Watch) count(now time.Time, info *redis.Info) {
	last := w.last
	if w.last = nil; info.Role != fleet.RoleMaster || info.Loading {
		return
	}
	w.last = &poll{info.RunID, info.Time, info.Commands, info.Flushes}
	if last == nil || last.runID != info.RunID {
		return
	}
	is, was := info.Flushes, last.flushes
	if info.Commands < last.commands || is.All < was.All || is.DB < was.DB || is.Own < was.Own { // CONFIG RESETSTAT
		was = redis.Flushes{}
	}
	all, db := max(0, is.All-was.All-(is.Own-was.Own)), is.DB-was.DB
	if all+db == 0 {
		return
	}
	if w.all+w.db == 0 {
		w.before = last.at.Add(-margin)
	}
	if now.Sub(w.flushedAt) >= quietPeriod {
		w.pause = 0
	}
	w.all, w.db, w.flushedAt = w.all+all, w.db+db, now
}

func (w *Watch) event(g *fleet.InstanceGoal, node string) fleet.Event {
	what, first, shards := "FLUSHALL ran", "it", ""
	switch {
	case w.all == 0:
		what = "FLUSHDB ran"
	case w.db > 0:
		what = "FLUSHALL and FLUSHDB ran"
	}
	if n := w.all + w.db; n > 1 {
		what, first = fmt.Sprintf("%s %d times", what, n), "the first call"
	}
	what += " on " + node
	if g.Cluster != nil {
		_, shard := g.Cluster.Own()
		what, shards = fmt.Sprintf("%s, in shard %d", what, shard.Number), " (or the earliest time of all shards)"
	}
	return fleet.Event{Group: g.Group, Code: fleet.CodeFlushed, What: what,
		Why: fmt.Sprintf("with a backup log, restore --to %s%s returns the data from before %s; "+
			"if it came through a proxy, an admin can see the client with: redfleet clients %s",
			w.before.UTC().Format(time.RFC3339), shards, first, g.Group)}
}
