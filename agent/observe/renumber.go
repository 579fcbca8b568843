package observe

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// addresses adds the facts needed if the node, goal and files disagree on addresses.
func (o *Observer) addresses(ctx context.Context, g fleet.InstanceGoal, password secret.Password, s *Seen) {
	if o.Address != "" && g.Addr.Host != fleet.Host(o.Address) && g.Addr.Host != fleet.Host(o.Hostname) {
		s.Facts.Elsewhere = o.Address
		s.Facts.Stranger = g.Kind == fleet.KindRedis && o.acceptsWithoutPassword(ctx, g.Addr)
	}
	if s.Facts.Memory.Renumbering.Ambiguous(&g) {
		s.Facts.Servers = queryServers(ctx, o.Via(g), g, password.Reveal())
	}
}

// acceptsWithoutPassword reports whether a server at addr responds without a password. Sentinels and probes mistake
// it for the previous server at that address.
func (o *Observer) acceptsWithoutPassword(ctx context.Context, addr fleet.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return o.redis().Probe(ctx, addr, "") == nil
}
