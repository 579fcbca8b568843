package textfile

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
)

// ErrInterrupted indicates that a signal arrived while waiting for input.
var ErrInterrupted = errors.New("interrupted while waiting for input")

// Waiting runs a blocking read, and abandons it with ErrInterrupted on a termination signal. This
// is needed because reads from terminals and pipes ignore contexts, and redfleet catches these
// signals to shut down gracefully.
func Waiting(read func() error) error {
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		ends = append(ends, syscall.SIGHUP)
	}
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, ends...)
	defer signal.Stop(ended)
	done := make(chan error, 1)
	go func() { done <- read() }()
	select {
	case err := <-done:
		return err
	case <-ended:
		return ErrInterrupted
	}
}
