package apply

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// The labels of the effects by which an adopted group leaves shared sentinels.
const (
	LabelLeaveShared  effect.Label = "agent: have a shared sentinel watch a group no more"
	LabelForgetShared effect.Label = "agent: have a sentinel forget a shared one"
)

// leaveShared executes a LeaveShared or ForgetShared step. Both are idempotent and affect only this group.
func (a *Applier) leaveShared(ctx context.Context, s converge.Step, t Target) error {
	c := redis.DialSentinel(s.Peer.Addr, t.Goal.SentinelPassword(t.Password.Reveal()))
	defer func() { _ = c.Close() }()
	master := t.Goal.Monitor.MasterName
	if s.Kind == converge.LeaveShared {
		return a.Effects.Do(ctx, LabelLeaveShared, func(ctx context.Context) error { return c.Remove(ctx, master) })
	}
	for _, peer := range s.Peers {
		if err := a.Effects.Do(ctx, LabelForgetShared, func(ctx context.Context) error { return c.ForgetPeer(ctx, master, peer) }); err != nil {
			return err
		}
	}
	return nil
}

// initialPeers returns the initial peers of a sentinel that joins shared sentinels, so that it
// never computes a majority from a subset. All of them are already listening.
func initialPeers(g *fleet.InstanceGoal) []fleet.Member {
	if len(g.Shared.Watching()) == 0 {
		return nil
	}
	return slices.DeleteFunc(g.Voters(), func(m fleet.Member) bool { return m.Addr == g.Addr })
}
