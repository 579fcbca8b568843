package evidence

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// RetryInterval is the interval of heartbeats while the lease is overdue, and of the deputy's checks while the
	// master's node is silent.
	RetryInterval = 50 * time.Millisecond
	// RequestWindow is how soon after it began to read the heartbeats the deputy must have requested the failover.
	RequestWindow = 300 * time.Millisecond
	// announcedAfter is how long after a request the other sentinels know of the failover.
	announcedAfter = 1200 * time.Millisecond
	// pauseMargin is how long a pause outlasts down-after. By then Sentinel would have failed over as well.
	pauseMargin = 5 * time.Second
	// refreshAfter is the number of intervals after which a witness that the lease does not need gets a heartbeat.
	refreshAfter = 16
)

// HeartbeatInterval returns the interval of heartbeats at rest.
func HeartbeatInterval(m fleet.Monitor) time.Duration { return m.LostAfter.Std() / 4 }

// LeaseState is what the master's agent must do.
type LeaseState int

// The states of a lease.
const (
	// Unconfirmed means that the witnesses have not confirmed this master yet. It leaves no heartbeats, so no deputy
	// can replace it.
	Unconfirmed LeaseState = iota
	// Held means that no deputy can request a failover yet.
	Held
	// Lapsed means that writes must be paused.
	Lapsed
	// Abandoned means that no deputy can act any more. Isolation alone then decides whether writes stay paused, and the
	// agent starts over with a new lease.
	Abandoned
)

// Lease tracks the replies to a master's heartbeats. It is valid for three quarters of lost_after from the heartbeat
// that enough witnesses confirmed (docs/internals/failover.md, "A lost node"). A witness that is still completing the
// previous failover counts as silent.
//
// Without a lease, writes are paused. Unless the master is isolated, which has no time limit, the pause ends:
//   - at the demotion;
//   - with a new lease, once the deputy's sentinel shows no failover 0.3 s later (the deadline for a request), or no
//     witness does after 1.5 s;
//   - after down-after plus 5 s, or 15 s if a witness shows a failover. The master's replicas then confirm it, or its
//     group has chosen to continue in isolation.
type Lease struct {
	monitor fleet.Monitor
	needed  int
	// witnesses starts with the deputy's sentinel.
	witnesses []witness
	state     LeaseState
	lastRound time.Time
	// The current pause began at pausedAt, and the lease was last seen expired at expiredAt.
	pausedAt, expiredAt time.Time
}

// witness holds the send times of the last heartbeats that were sent, answered and confirmed.
type witness struct{ sent, answered, confirmed time.Time }

// NewLease returns an unconfirmed lease.
func NewLease(m fleet.Monitor, w Witnesses) *Lease {
	return &Lease{monitor: m, needed: w.Renew, witnesses: make([]witness, len(w.Members))}
}

// Record records a witness's reply to the heartbeat that was sent at sent.
func (l *Lease) Record(now time.Time, index int, sent time.Time, confirms bool) {
	l.State(now) // the reply must not hide that the lease has expired
	w := &l.witnesses[index]
	if sent.After(w.answered) {
		w.answered = sent
	}
	if confirms && sent.After(w.confirmed) {
		w.confirmed = sent
	}
}

// renewedAt returns the send time of the last heartbeat that enough witnesses have confirmed.
func (l *Lease) renewedAt() time.Time {
	times := make([]time.Time, len(l.witnesses))
	for i, w := range l.witnesses {
		times[i] = w.confirmed
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[len(times)-l.needed]
}

func (l *Lease) expiry() time.Time { return l.renewedAt().Add(3 * HeartbeatInterval(l.monitor)) }

// State advances the lease to now.
func (l *Lease) State(now time.Time) LeaseState {
	valid := now.Before(l.expiry())
	if !valid {
		l.expiredAt = now
	}
	switch {
	case l.state == Unconfirmed && valid:
		l.state = Held
		for i := range l.witnesses {
			l.witnesses[i].sent = time.Time{} // each needs a first heartbeat
		}
	case l.state == Held && !valid:
		l.state, l.pausedAt = Lapsed, now
	case l.state == Lapsed && valid && l.noFailover(now):
		l.state = Held
	case l.state == Lapsed && now.After(l.abandonAt()):
		l.state = Abandoned
	}
	return l.state
}

// noFailover reports whether a request from the time without a lease would have shown by now.
func (l *Lease) noFailover(now time.Time) bool {
	latestRequest := l.expiredAt.Add(RequestWindow)
	return l.witnesses[0].confirmed.After(latestRequest) ||
		now.Sub(latestRequest) > announcedAfter && !l.contested()
}

// contested reports whether the last reply of any witness shows a failover or another master.
func (l *Lease) contested() bool {
	return slices.ContainsFunc(l.witnesses, func(w witness) bool { return w.answered.After(w.confirmed) })
}

// abandonAt returns when a lapsed lease is abandoned.
func (l *Lease) abandonAt() time.Time {
	if l.contested() { // the partition has healed, and the demotion is near
		return l.pausedAt.Add(l.monitor.DownAfter.Std() + 3*pauseMargin)
	}
	return l.pausedAt.Add(l.monitor.DownAfter.Std() + pauseMargin)
}

// Due returns the witnesses to send a heartbeat to now, and when to call State and Due again. At rest these are only
// as many as the lease needs. If they do not confirm in time, all get heartbeats in quick succession.
func (l *Lease) Due(now time.Time) (to []int, next time.Time) {
	if !now.Before(l.nextRound()) {
		all := l.state != Held || l.lastRound.After(l.renewedAt())
		for i := range l.witnesses {
			w := &l.witnesses[i]
			if all || i < l.needed || now.Sub(w.sent) >= refreshAfter*HeartbeatInterval(l.monitor) {
				to, w.sent = append(to, i), now
			}
		}
		l.lastRound = now
	}
	if next = l.nextRound(); l.state == Held && l.expiry().Before(next) {
		next = l.expiry()
	}
	return to, next
}

func (l *Lease) nextRound() time.Time {
	retry, regular := l.lastRound.Add(RetryInterval), l.renewedAt().Add(HeartbeatInterval(l.monitor))
	switch {
	case l.state == Unconfirmed:
		return l.lastRound.Add(l.monitor.LostAfter.Std())
	case l.state == Held && regular.After(retry):
		return regular
	}
	return retry
}
