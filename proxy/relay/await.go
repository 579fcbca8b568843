package relay

import (
	"slices"
	"time"
)

// awaited is a condition that another goroutine is waiting for.
type awaited struct {
	holds func() bool
	until time.Time
	came  chan bool
}

// await reports whether holds became true within limit.
func (r *Relay) await(limit time.Duration, holds func() bool) bool {
	came := make(chan bool, 1)
	return r.post(func() { r.awaited = append(r.awaited, awaited{holds, r.now.Add(limit), came}) }) && <-came
}

func (r *Relay) settleAwaited(last bool) {
	if len(r.awaited) == 0 {
		return
	}
	r.awaited = slices.DeleteFunc(r.awaited, func(a awaited) bool {
		holds := a.holds()
		if !holds && !last && r.now.Before(a.until) {
			return false
		}
		a.came <- holds
		return true
	})
}

// AwaitQuiet waits until the masters have answered all non-blocking commands.
func (r *Relay) AwaitQuiet(limit time.Duration) bool {
	return r.await(limit, func() bool {
		return !slices.ContainsFunc(all[*link](&r.links), func(l *link) bool { return !l.key.reads && l.busy() })
	})
}

// AwaitListeners waits until all subscribers and stream readers are on the route's master and the
// scripts are loaded there.
func (r *Relay) AwaitListeners(limit time.Duration) bool {
	return r.await(limit, func() bool {
		if len(r.stirred) > 0 || r.greeting > 0 || slices.ContainsFunc(all[*session](&r.sessions), (*session).deaf) {
			return false
		}
		return r.preloadScripts()
	})
}

// deaf reports whether the session would currently miss a message or stream entry.
func (s *session) deaf() bool {
	if s.Reads {
		return false
	}
	for r := s.head; r != nil; r = r.next {
		if r.is(listens) && (r.state == waiting || r.state == refused || r.state == sent && !r.link.retired.IsZero()) {
			return true
		}
	}
	return s.lacks || slices.ContainsFunc(s.links, func(l *link) bool { return l.head != nil && l.head.is(subscribes) })
}
