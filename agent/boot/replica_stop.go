package boot

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// recordReplicaStop makes a replica that stops before its master ineligible for promotion until it has caught up
// (hazard S19). If the entire group stops, no peer can tell at the next start that the master accepted more writes.
//
// A cluster never elects a restarted replica before it has synced. A master without an AOF may return with less data
// than the replica, which must then take over.
func (m nodeState) recordReplicaStop(ctx context.Context, o Options, via redis.Network, in redis.Info) error {
	if m.instance.Cluster != nil || !m.instance.Config.Persistent() || !m.masterRuns(ctx, via, in) {
		return nil
	}
	return effect.New(o.Hook).Do(ctx, apply.LabelRemember, func(context.Context) error {
		_, err := state.UpdateInstance(m.store, m.instance.ID, func(m *converge.Memory) { m.RaisePriority = true })
		return err
	})
}

// masterRuns reports whether a replica's group has a running master. The link's status alone does not show that: it
// stays up after the master has lost power, and is down during a switchover.
func (m nodeState) masterRuns(ctx context.Context, via redis.Network, in redis.Info) bool {
	if in.LinkUp && in.LinkIdle <= time.Second {
		return true
	}
	_, servers := observe.Group(ctx, via, m.instance, m.password)
	return slices.ContainsFunc(servers, func(s fence.ServerView) bool { return s.Role == fleet.RoleMaster })
}
