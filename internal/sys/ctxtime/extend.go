package ctxtime

import (
	"context"
	"time"
)

// WithIdleTimeout is like context.WithTimeout, but the context expires only once the time that lastActive returns is
// also older than timeout. It calls lastActive from another goroutine, whenever the context is about to expire.
func WithIdleTimeout(
	parent context.Context, timeout time.Duration, lastActive func(context.Context) time.Time,
) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := timeout; left > 0 && Sleep(ctx, left) == nil; {
			left = time.Until(lastActive(ctx).Add(timeout))
		}
		cancel(context.DeadlineExceeded)
	}()
	return idleContext{ctx, parent}, func() { cancel(nil) }
}

type idleContext struct {
	context.Context
	parent context.Context
}

func (c idleContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded { //nolint:errorlint // set above, unwrapped
		return context.DeadlineExceeded
	}
	return err
}

// Value skips the embedded context. Derived contexts would otherwise take their error from it, and not from Err.
func (c idleContext) Value(key any) any { return c.parent.Value(key) }
