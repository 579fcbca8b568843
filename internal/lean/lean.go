// Package lean sets up the runtime for a daemon that sleeps nearly all the time and works for a
// millisecond when it wakes. Go's defaults are for one that is busy.
//
// The settings are the whole process's: they are for a command to make, never for a library.
package lean

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"
)

const (
	// gcPercent also halves the least heap at which Go collects, which is 4 MB by default: more
	// than twice what an agent keeps.
	gcPercent = 50
	// timerSlack is how late the kernel may end a sleep; what wakes a thread by an event is not
	// delayed. While anything runs, the runtime's monitor thread sleeps for 20 µs at a time, some
	// thirty times for one look of an agent. Go's timers go by whole milliseconds anyway.
	timerSlack = time.Millisecond
)

// Apply makes the settings, but for those that GOMAXPROCS and GOGC in the environment give. An error
// says that timers stay as they are, as in a program that was built with cgo; the rest holds.
//
// A process that is started from this one inherits the timer slack.
func Apply() error {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1) // with more, each goroutine that wakes has another thread look for work
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno != 0 {
		return fmt.Errorf("setting the timer slack: %w", errno)
	}
	return nil
}
