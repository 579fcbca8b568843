package admin

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// stepInterval is the time between two lines about the current step.
const stepInterval = 2 * time.Second

// Steps returns a function that sets the state of the command's current step, and may be called often and concurrently.
// The latest state is shown every two seconds, even if the step cannot report any progress. Any other use of the
// session's UI ends the step, and so does End.
func (s *Session) Steps() func(state string) {
	if s.steps == nil {
		s.steps = &stepUI{UI: s.UI}
		s.UI = s.steps
	}
	return s.steps.set
}

// stepUI repeats the state of a step while the command shows nothing else.
type stepUI struct {
	UI

	mu    sync.Mutex
	state string
	since time.Time
	// timer is nil between steps.
	timer *time.Timer
}

func (u *stepUI) set(state string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.state != state || u.timer == nil {
		u.state, u.since = state, time.Now()
	}
	if u.timer == nil {
		u.timer = time.AfterFunc(stepInterval, u.repeat)
	}
}

func (u *stepUI) repeat() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer == nil {
		return
	}
	line := u.state
	if age := time.Since(u.since); age >= time.Second {
		line += fmt.Sprintf(" (for %s)", age.Round(time.Second))
	}
	u.UI.Progress(line)
	u.timer.Reset(stepInterval)
}

// end ends the current step, if there is one.
func (u *stepUI) end() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer != nil {
		u.timer.Stop()
		u.timer = nil
	}
}

func (u *stepUI) Progress(text string) {
	u.end()
	u.mu.Lock() // another goroutine may have begun a step
	defer u.mu.Unlock()
	u.UI.Progress(text)
}

func (u *stepUI) Show(p Preview) error {
	u.end()
	return u.UI.Show(p)
}

func (u *stepUI) Confirm(ctx context.Context, q Question) bool {
	u.end()
	return u.UI.Confirm(ctx, q)
}
