package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// lossWatch is an instance's part in detecting the loss of its master's node (docs/internals/failover.md, "A lost
// node"). A master sends heartbeats, and the deputy's sentinel watches them. It runs in the background, because
// unresponsive peers delay the main loop.
type lossWatch struct {
	a         *agent
	witnesses evidence.Witnesses
	stop      context.CancelFunc
	// pause is that of the local master, or nil for a deputy.
	pause *writePause
	// agentExits distinguishes the agent's exit from stop.
	agentExits func() bool
	// access is replaced by the main loop, as passwords and TLS change.
	access atomic.Pointer[groupAccess]
}

// groupAccess is what a background task needs to connect to a group.
type groupAccess struct {
	g        fleet.InstanceGoal
	via      redis.Network
	password secret.Password
}

func (a *agent) accessTo(g fleet.InstanceGoal) *groupAccess {
	return &groupAccess{g: g, via: a.observer.Via(g), password: a.secrets.Of(g).Shown}
}

// login returns a text that changes when open connections must be replaced.
func (c *groupAccess) login() string {
	return fmt.Sprint(c.g.Addr, c.g.TLS, c.g.SecretVersion, c.g.Monitor.Open, c.via.As, c.via.Admin, c.password.Reveal())
}

func (c *groupAccess) sentinel(addr fleet.Addr) *redis.SentinelClient {
	return c.via.Sentinel(addr, c.g.SentinelPassword(c.password.Reveal()))
}

func (w *lossWatch) sentinel(addr fleet.Addr) *redis.SentinelClient {
	return w.access.Load().sentinel(addr)
}

// watchForLoss starts, updates and stops the instances' loss watches, and the write pauses that they use.
func (a *agent) watchForLoss(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	a.guardMasters(ctx, seen)
	for _, id := range slices.Sorted(maps.Keys(a.instances)) {
		in := a.instances[id]
		g, _ := a.instanceGoal(id)
		witnesses, wanted := a.lossWitnesses(&g, in, seen[id])
		if in.loss != nil && (!wanted || in.loss.witnesses.Prefix != witnesses.Prefix) {
			in.loss.stop()
			in.loss = nil
		}
		if !wanted {
			continue
		}
		access := a.accessTo(g)
		if in.loss != nil {
			in.loss.access.Store(access)
			continue
		}
		agentExits := func() bool { return ctx.Err() != nil }
		ctx, stop := context.WithCancel(ctx)
		w := &lossWatch{a: a, witnesses: witnesses, stop: stop, pause: in.pause, agentExits: agentExits}
		w.access.Store(access)
		in.loss = w
		if g.Kind == fleet.KindRedis {
			a.background.Go(func() { w.sendHeartbeats(ctx) })
		} else {
			a.background.Go(func() { w.watchHeartbeats(ctx) })
		}
	}
}

// lossWitnesses returns the witnesses of the group's master, if the instance is that master or the deputy's sentinel.
func (a *agent) lossWitnesses(g *fleet.InstanceGoal, in *instanceState, s observe.Seen) (evidence.Witnesses, bool) {
	var master fleet.Addr
	switch {
	case s.Unmoved, !a.owner(g.ID).Allows(roles.LostNode):
	case g.Kind == fleet.KindRedis && in.pause != nil:
		return evidence.WitnessesOf(g, g.Addr)
	case s.Sentinel != nil:
		master = s.Sentinel.Report.Master
	}
	w, ok := evidence.WitnessesOf(g, master)
	return w, ok && w.Members[0].Addr == g.Addr
}
