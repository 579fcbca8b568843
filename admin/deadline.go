package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// usesDefault reports whether the caller left out a flag.
func (s *Session) usesDefault(flag string) bool {
	return !slices.ContainsFunc(s.caller.Args, func(arg string) bool { return strings.HasPrefix(arg, "--"+flag+"=") })
}

// withTimeout limits a wait for the groups, or for the fleet if none is named. Unless the caller has set a limit, the
// timeout counts from the last progress of their servers.
func (s *Session) withTimeout(
	ctx context.Context, timeout time.Duration, groups ...string,
) (context.Context, context.CancelFunc) {
	if !s.usesDefault("timeout") {
		return context.WithTimeout(ctx, timeout)
	}
	access := s.access
	return ctxtime.WithIdleTimeout(ctx, timeout, func(ctx context.Context) time.Time {
		ctx, cancel := context.WithTimeout(ctx, consul.RetryWindow)
		defer cancel()
		state, _ := access.load(ctx, func() (fleet.State, error) { // unreadable records show no progress
			return records.LoadState(ctx, s.client, s.name, time.Now(), false)
		})
		return state.LastAdvance(groups...)
	})
}

// withOperationTimeout is like withTimeout. Progress does not prolong the wait for an operation with a fixed deadline,
// such as a switchover, which must be withdrawn if it does not start in time.
func (s *Session) withOperationTimeout(
	ctx context.Context, timeout time.Duration, op fleet.Operation,
) (context.Context, context.CancelFunc) {
	if op.Within > 0 && !op.Extend || op.Kind == fleet.OperationShardFailover {
		return context.WithTimeout(ctx, timeout)
	}
	return s.withTimeout(ctx, timeout, op.Groups...)
}
