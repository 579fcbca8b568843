package insync

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Each replacement of a busy master multiplies the time that the next one may be busy by busyBackoff, until there has been
// none for busyResetAfter. A replaced master needs a full sync, whose fork would otherwise depose its successor too.
const (
	busyBackoff    = 4
	busyResetAfter = time.Hour
)

// busyMasters remembers the masters that were replaced although they were only busy.
type busyMasters struct {
	// overdue is the term of a master that has been busy for too long, or 0.
	overdue uint64
	// extended is the limit since the last such master was replaced, at replacedAt.
	extended   time.Duration
	replacedAt time.Time
}

// busy reports whether s is the master and silent, but not dead or hung: it runs a slow command, forks, or waits for its disk.
func (f Facts) busy(s Server) bool { return f.lost(s) && s.Reachable && f.leads(s) && !s.Ending }

func (b *busyMasters) update(f Facts) {
	if b.overdue != 0 && b.overdue != f.Stored.Term {
		b.extended, b.replacedAt = min(busyBackoff*b.limit(f), fleet.MaxBusy), f.Now
	}
	b.overdue = 0
	if f.busy(f.server(f.Stored.Master)) && !b.spares(f) {
		b.overdue = f.Stored.Term
	}
}

// limit returns how long the master may be busy.
func (b *busyMasters) limit(f Facts) time.Duration {
	if f.Now.Sub(b.replacedAt) > busyResetAfter {
		return f.BusyFor
	}
	return max(f.BusyFor, b.extended)
}

// spares reports whether the master is busy, and keeps its role for now.
func (b *busyMasters) spares(f Facts) bool {
	master := f.server(f.Stored.Master)
	return f.busy(master) && f.Now.Sub(master.AskedAt) <= b.limit(f)
}
