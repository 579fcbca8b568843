package consul

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// RetryWindow is how long a command retries during a Consul leader election. By default, Consul takes
// 5 to 10 s to detect a dead leader and as long to elect another. Meanwhile it blocks requests for
// up to 7 s, longer than the request timeout.
const RetryWindow = 20 * time.Second

// WithRetry retries the read-only function read on ErrUnavailable for up to RetryWindow, and returns the last
// error. It does not retry if nothing listens or the connection is misconfigured, which no election
// causes. notify, if not nil, receives the first failure.
func WithRetry(ctx context.Context, notify func(error), read func(context.Context) error) error {
	began := time.Now()
	wait := newBackoff(250*time.Millisecond, 2*time.Second, RandomJitter, "asking again")
	for {
		err := read(ctx)
		if !errors.Is(err, ErrUnavailable) || errors.Is(err, errMisconfigured) || isNoListener(err) || ctx.Err() != nil {
			return err
		}
		if notify != nil {
			notify(err)
			notify = nil
		}
		d := wait.NextBackOff()
		if time.Since(began)+d > RetryWindow || ctxtime.Sleep(ctx, d) != nil {
			return err
		}
	}
}

// isNoListener reports a refused connection, missing socket or DNS error.
func isNoListener(err error) bool {
	var name *net.DNSError
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT) || errors.As(err, &name)
}
