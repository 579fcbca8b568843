// Package effect runs every side effect (file, process, Redis command or Consul write) under a
// label, so that tests can interrupt the program before or after it (promise resumable). A lint
// test in this package rejects unlabeled effects.
package effect

import (
	"context"
	"fmt"
)

// Label names one effect. Each is listed once in its package's Labels.
type Label string

// Point is a place at which an effect can be interrupted.
type Point string

// The two points of each effect.
const (
	Before Point = "before"
	After  Point = "after"
)

// Hook is called at each point. An error stops the program there, as a crash would. Production uses
// no hook.
type Hook func(ctx context.Context, l Label, at Point) error

// Runner runs effects. The zero value has no hook.
type Runner struct{ hook Hook }

// New returns a Runner that calls hook at each point; hook may be nil.
func New(hook Hook) Runner { return Runner{hook: hook} }

// Do runs f under the label l. An error from f is prefixed with the label.
func (r Runner) Do(ctx context.Context, l Label, f func(ctx context.Context) error) error {
	if err := r.callHook(ctx, l, Before); err != nil {
		return err
	}
	if err := f(ctx); err != nil {
		return fmt.Errorf("%s: %w", l, err)
	}
	return r.callHook(ctx, l, After)
}

// Reached calls the After hook for an effect whose function keeps running for as long as the effect
// lasts, such as holding a lease.
func (r Runner) Reached(ctx context.Context, l Label) error { return r.callHook(ctx, l, After) }

func (r Runner) callHook(ctx context.Context, l Label, at Point) error {
	if r.hook == nil {
		return nil
	}
	return r.hook(ctx, l, at)
}
