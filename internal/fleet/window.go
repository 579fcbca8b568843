package fleet

import "time"

// Window is a pre-announced period for a rollout's switchovers, by the coordinator's clock.
type Window struct {
	// Opens and Closes are the earliest and latest start of a switchover.
	Opens  time.Time `json:"opens"`
	Closes time.Time `json:"closes"`
	// Over is true once the window is finished. Switched counts the masters switched in a finished window. Span is the
	// time from the first switchover to the last.
	Over     bool     `json:"over"`
	Switched int      `json:"switched"`
	Span     Duration `json:"span"`
}

// Window returns the rollout's announced or open window, if any.
func (r Operation) Window() (_ Window, found bool) {
	if len(r.Windows) == 0 || r.Phase == OperationDone {
		return Window{}, false
	}
	last := r.Windows[len(r.Windows)-1]
	return last, !last.Over
}

// Awaited reports whether r is a switchover in an unfinished window, whose rollout still needs its
// result.
func (w State) Awaited(r Operation) bool {
	_, found := w.Requests[r.Part].Window()
	return found
}

// Missed reports whether r is a switchover that may not start because its window has closed.
func (w State) Missed(r Operation) bool {
	win, found := w.Requests[r.Part].Window()
	return r.Part != "" && (!found || !w.Now.Before(win.Closes))
}
