package process

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// usualSlack is the timer slack that a process has under systemd, in nanoseconds (prctl(2)).
const usualSlack = 50_000

// usualTimers keeps an agent's coarse timers (package lean) from a process that this goroutine
// starts before it calls back: a process inherits the timer slack of the thread that forks it.
func usualTimers() (back func()) {
	runtime.LockOSThread()
	own, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, usualSlack, 0, 0, 0) != nil {
		return runtime.UnlockOSThread
	}
	return func() {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(own), 0, 0, 0) //nolint:gosec // it is not negative
		runtime.UnlockOSThread()
	}
}
