package redis

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/internal/ha/site"
)

// ServeStale is the directive that, if "no", makes a replica refuse most commands while its link is down.
const ServeStale = "replica-serve-stale-data"

// doDespiteLink sends a command that a replica must run even while it refuses reads. The commands that lift and restore
// the refusal share a packet with it, so no other client runs in between.
func (s *Server) doDespiteLink(ctx context.Context, args ...any) error {
	if _, err := s.do(ctx, args...); !errors.Is(err, ErrLinkDown) {
		return err
	}
	_, err := s.pipelineAll(ctx, fmt.Sprint(args[0]),
		[][]any{command("CONFIG", "SET", ServeStale, "yes"), args, command("CONFIG", "SET", ServeStale, "no")})
	return err
}

// AtStandbySite reports whether the server belongs to a site of the group that has no master of its own.
func (s *Server) AtStandbySite(ctx context.Context, group string) (bool, error) {
	users, err := s.client.ACLUsers(ctx).Result()
	state := site.MarkOf(group, users).State
	return state != "" && !state.Serves(), s.wrapError("ACL USERS", err)
}
