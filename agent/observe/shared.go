package observe

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
)

// shared asks the shared sentinel beside an adopted group's own one. Of what it says only that is kept which is about
// the group's vote, so that a report does not grow with its other masters. Another sentinel on its port counts as none.
func (o *Observer) shared(ctx context.Context, g *fleet.InstanceGoal, password secret.Password) *fleet.SentinelReport {
	beside, shares := g.Beside()
	if !shares {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c := o.redis().Sentinel(fleet.Addr{Host: g.Addr.Host, Port: beside.Addr.Port}, g.SentinelPassword(password.Reveal()))
	defer func() { _ = c.Close() }()
	v, err := c.Observe(ctx, g.Monitor.MasterName, false)
	if err != nil || v.Report.MyID != beside.ID {
		return nil
	}
	r := v.Report
	r.Monitored, r.Replicas = nil, nil
	return &r
}

// voterName tells a shared sentinel from the group's own on the same node.
func voterName(g *fleet.InstanceGoal, m fleet.Member) string {
	if shared, _ := g.Shared.On(m.Node); shared == m {
		return m.Node + " (shared)"
	}
	return m.Node
}
