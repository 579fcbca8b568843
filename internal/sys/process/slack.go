package process

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// defaultTimerSlack is the timer slack that a process has under systemd, in nanoseconds (prctl(2)).
const defaultTimerSlack = 50_000

// resetTimerSlack resets this thread's timer slack until back is called, so that a forked child does
// not inherit the agent's coarse timers (package lean).
func resetTimerSlack() (back func()) {
	runtime.LockOSThread()
	own, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, defaultTimerSlack, 0, 0, 0) != nil {
		return runtime.UnlockOSThread
	}
	return func() {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(own), 0, 0, 0) //nolint:gosec // it is not negative
		runtime.UnlockOSThread()
	}
}
