// Package gotune tunes the Go runtime for a mostly idle daemon. The settings are process-wide, so
// only commands should apply them, never libraries.
package gotune

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// timerSlack is how long the kernel may extend a sleep; event wakeups are not delayed. It slows
// the runtime's monitor thread, which otherwise wakes every 20 µs while anything runs, about
// thirty times per agent poll. Go's timers have millisecond resolution anyway.
const timerSlack = time.Millisecond

// Apply applies the settings, except one overridden by the GOMAXPROCS variable. An error means
// that only the timer slack could not be set, as in a cgo build.
//
// Child processes inherit the timer slack.
func Apply() error {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1) // avoids waking a second thread for each ready goroutine
	}
	if err := osdep.SetProcessTimerSlack(timerSlack); err != nil {
		return fmt.Errorf("setting the timer slack: %w", err)
	}
	return nil
}
