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

// UsesDefault reports whether the caller left out a flag.
func (s *Session) UsesDefault(flag string) bool {
	return !slices.ContainsFunc(s.Caller.Args, func(arg string) bool { return strings.HasPrefix(arg, "--"+flag+"=") })
}

// WithTimeout limits a wait for the groups, or for the fleet if none is named. Unless the caller has set a limit, the
// timeout counts from the last progress of their servers.
func (s *Session) WithTimeout(
	ctx context.Context, timeout time.Duration, groups ...string,
) (context.Context, context.CancelFunc) {
	if !s.UsesDefault("timeout") {
		return context.WithTimeout(ctx, timeout)
	}
	access := s.access
	return ctxtime.WithIdleTimeout(ctx, timeout, func(ctx context.Context) time.Time {
		ctx, cancel := context.WithTimeout(ctx, consul.RetryWindow)
		defer cancel()
		state, _ := access.load(ctx, func() (fleet.State, error) { // unreadable records show no progress
			return records.LoadState(ctx, s.Consul, s.Fleet, time.Now(), false)
		})
		return state.LastAdvance(groups...)
	})
}

// withOperationTimeout is like WithTimeout. Progress does not prolong the wait for an operation with a fixed deadline,
// such as a switchover, which must be withdrawn if it does not start in time.
func (s *Session) withOperationTimeout(
	ctx context.Context, timeout time.Duration, op fleet.Operation,
) (context.Context, context.CancelFunc) {
	if op.Within > 0 && !op.Extend || op.Kind == fleet.OperationShardFailover {
		return context.WithTimeout(ctx, timeout)
	}
	return s.WithTimeout(ctx, timeout, op.Groups...)
}
