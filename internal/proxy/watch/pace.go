package watch

import "time"

// How often a group is asked.
const (
	// idleEvery is without clients, usedEvery with some: a lease outlasts three questions that get no answer.
	idleEvery, usedEvery = 2 * time.Second, 250 * time.Millisecond
	// While commands wait it is quickEvery for quickFor, which is as long as most failovers take, and then slowEvery.
	quickEvery, quickFor, slowEvery = 5 * time.Millisecond, time.Second, 50 * time.Millisecond
	// hurryFor is for how long one reason to hurry counts.
	hurryFor = 30 * time.Millisecond
	// perServer slows the questions to each server of a large cluster down.
	perServer = 10 * time.Millisecond
)

type pace struct {
	// hurried is when there last was a reason to hurry, and since when there has been one.
	hurried, since time.Time
	// kicked is when the eyes last were told to look, and swept when those on all servers of a cluster were.
	kicked, swept time.Time
}

func (p *pace) hurry(now time.Time) {
	if now.Sub(p.hurried) > usedEvery {
		p.since = now
	}
	p.hurried = now
}

// kick has the eyes look where it is time, and says when it is next.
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
