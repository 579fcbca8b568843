package inspect

import (
	"context"
	"sync/atomic"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ConsulHealth returns the health of Consul, or nil if it is unknown, which fails no command.
func ConsulHealth(ctx context.Context, s *admin.Session) *fleet.ConsulHealth {
	if s.IsGroupScoped() { // such a token may see none of the servers
		return nil
	}
	h, err := s.Consul.Health(ctx)
	if err != nil && ctx.Err() == nil {
		s.Progressf("warning: %v", err)
	}
	return h
}

// followConsulHealth keeps the result of ConsulHealth current until stop is called.
func followConsulHealth(ctx context.Context, s *admin.Session) (latest func() *fleet.ConsulHealth, stop func()) {
	var h atomic.Pointer[fleet.ConsulHealth]
	if s.IsGroupScoped() {
		return h.Load, func() {}
	}
	h.Store(ConsulHealth(ctx, s))
	return h.Load, mirror.Start(ctx, func(ctx context.Context) { s.Consul.WatchHealth(ctx, h.Store) })
}
