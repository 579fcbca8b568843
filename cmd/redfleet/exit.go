package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// The exit codes, which scripts rely on; docs/reference/cli.md lists them.
const (
	exitGood        = 0
	exitOther       = 1
	exitPending     = 2
	exitCheckFailed = 3
	exitHalted      = 4
	exitLocked      = 5
	exitUnreachable = 6
	exitUsage       = 64
)

// exitError is an error with an exit code. err is nil if the reason was already printed to stdout.
type exitError struct {
	code int
	err  error
}

// Error returns the message without the code.
func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

// Unwrap returns the underlying error.
func (e *exitError) Unwrap() error { return e.err }

// usagef formats a usage error.
func usagef(format string, args ...any) error {
	return &exitError{exitUsage, fmt.Errorf(format, args...)}
}

// exitCode returns err's explicit exit code, or derives one from its cause.
func exitCode(err error) int {
	var own *exitError
	switch {
	case err == nil:
		return exitGood
	case errors.As(err, &own):
		return own.code
	case errors.Is(err, consul.ErrConflict):
		return exitLocked
	case errors.Is(err, consul.ErrOut), errors.Is(err, context.DeadlineExceeded):
		return exitUnreachable
	default:
		return exitOther
	}
}
