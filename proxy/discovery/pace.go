package discovery

import "time"

// Poll intervals.
const (
	// idleEvery applies without clients, usedEvery with clients. A lease survives three missed
	// polls.
	idleEvery, usedEvery = 2 * time.Second, 250 * time.Millisecond
	// While commands wait, quickEvery applies for quickFor, which covers most failovers, and then
	// slowEvery.
	quickEvery, quickFor, slowEvery = 5 * time.Millisecond, time.Second, 50 * time.Millisecond
	// hurryFor is how long a call to hurry lasts.
	hurryFor = 30 * time.Millisecond
	// perServer scales the interval with the size of a cluster.
	perServer = 10 * time.Millisecond
)

type pace struct {
	// hurried is the last call to hurry, and since the first of the current run.
	hurried, since time.Time
	// kicked is the time of the last poll, and swept of the last poll of all servers.
	kicked, swept time.Time
}

func (p *pace) hurry(now time.Time) {
	if now.Sub(p.hurried) > usedEvery {
		p.since = now
	}
	p.hurried = now
}

// kick triggers the polls that are due and returns the time until the next.
func (w *Watcher) kick(now time.Time) time.Duration {
	every := idleEvery
	switch hurries := w.hurried.After(w.kicked) || now.Sub(w.hurried) < hurryFor; {
	case hurries && now.Sub(w.since) < quickFor:
		every = quickEvery
	case hurries:
		every = slowEvery
	case w.relay.Used():
		every = usedEvery
	}
	if left := every - now.Sub(w.kicked); left > 0 {
		return left
	}
	w.kicked = now
	sweep := !w.cluster() || now.Sub(w.swept) >= perServer*time.Duration(len(w.eyes))
	if sweep {
		w.swept = now
	}
	for _, e := range w.eyes {
		if sweep || e.key.question != whatAreYou || e.seen.Error != "" {
			select {
			case e.kick <- struct{}{}:
			default:
			}
		}
	}
	return every
}
