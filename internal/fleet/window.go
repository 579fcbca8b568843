package fleet

import "time"

// Window is a time, announced beforehand, in which the masters of a rollout's groups switch. Its
// times are by the coordinator's clock.
type Window struct {
	// Opens and Closes bound when a switch may begin.
	Opens  time.Time `json:"opens"`
	Closes time.Time `json:"closes"`
	// Over: nothing more is done in it. So many masters have Switched then, the last one Span after
	// the first.
	Over     bool     `json:"over"`
	Switched int      `json:"switched"`
	Span     Duration `json:"span"`
}

// Window is that of a rollout which is announced, or open.
func (r Request) Window() (_ Window, found bool) {
	if len(r.Windows) == 0 || r.Phase == RequestDone {
		return Window{}, false
	}
	last := r.Windows[len(r.Windows)-1]
	return last, !last.Over
}

// Awaited: it is the failover of a window that is not over, whose rollout has yet to read what came of it.
func (w World) Awaited(r Request) bool {
	_, found := w.Requests[r.Part].Window()
	return found
}

// Missed: it is the failover of a window that has closed, and may not begin any more.
func (w World) Missed(r Request) bool {
	win, found := w.Requests[r.Part].Window()
	return r.Part != "" && (!found || !w.Now.Before(win.Closes))
}
