package observe

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
)

// addresses adds what is to be known where the node, its goal and the instance's files mean different ones.
func (o *Observer) addresses(ctx context.Context, g fleet.InstanceGoal, password secret.Password, s *Seen) {
	if o.Address != "" && g.Addr.Host != fleet.Host(o.Address) && g.Addr.Host != fleet.Host(o.Hostname) {
		s.Facts.Elsewhere = o.Address
		s.Facts.Stranger = g.Kind == fleet.KindRedis && o.open(ctx, g.Addr)
	}
	if s.Facts.Memory.Renumbering.Ambiguous(&g) {
		s.Facts.Servers = askServers(ctx, o.Via(g), g, password.Reveal())
	}
}

// open: a server answers there without a password. Sentinels and probes take that for the one that was there before.
func (o *Observer) open(ctx context.Context, addr fleet.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return o.redis().Probe(ctx, addr, "") == nil
}
