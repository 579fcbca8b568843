package agent

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelDepose labels the demotion of a replaced master.
const LabelDepose effect.Label = "agent: have a master that was replaced follow the new one"

// Backoff for polling a group that has no local sentinel, since unresponsive members block the
// loop. The interval doubles while the replica count is unchanged.
const (
	masterCheckMin = 2 * time.Second
	masterCheckMax = 30 * time.Second
)

// masterCheck records the time, backoff and replica count of the last such poll.
type masterCheck struct {
	at       time.Time
	gap      time.Duration
	replicas int
}

// demoteReplacedMasters demotes a master that Sentinel has replaced. Sentinel does the same about ten seconds
// later, and writes accepted until then are lost. The agents of both masters do this, because either agent may
// be down. Sentinel cannot demote a master that is paused as isolated, so that one's agent must, even if it is adopted.
func (a *agent) demoteReplacedMasters(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range a.goal.Instances {
		s, owner, in := seen[g.ID], a.owner(g.ID), a.instances.Of(g.ID)
		if !in.isolated() {
			in.outvoted = evidence.Outvoted{}
		}
		monitored := g.Kind == fleet.KindRedis && g.Monitor != nil && g.Assigned == fleet.Running
		mayDemote := monitored && owner.Allows(roles.Realignment) && (!s.Unmoved || in.isolated())
		isMaster := s.Info != nil && s.Info.Role == fleet.RoleMaster
		if !mayDemote || !isMaster || !a.shouldCheckMasters(g, seen) {
			continue
		}
		password, err := a.secrets.Password(ctx, g)
		if err != nil {
			continue
		}
		group := openGroup(a.observer.Via(g), g, password)
		servers, sentinels := group.Poll(ctx)
		for _, old := range servers {
			by, yes := switchover.Replaced(old.Addr, servers, sentinels)
			if !yes && old.Addr == g.Addr && in.isolated() {
				by, yes = in.outvoted.Observe(a.now(), g.Addr, servers, sentinels)
			}
			if !yes || old.Addr != g.Addr && g.Adopted != nil { // an adopted peer may still run under its original unit
				continue
			}
			log := a.log.WithField("instance", g.ID)
			log.Warnf("demoting the server on %s: most sentinels have replaced this master with the server on %s", old.Node, by.Node)
			if err := a.effects.Do(ctx, LabelDepose, owner.Guard(roles.Realignment, func(ctx context.Context) error {
				return group.Demote(ctx, old.Addr, by.Addr)
			})); err != nil {
				log.WithError(err).Warn("the demotion failed; it is retried, and Sentinel also demotes that server")
			} else if old.Addr == g.Addr {
				in.demotionReason = "most sentinels had replaced it with the server on " + by.Node +
					", so its agent made it a replica of that server"
			} else {
				a.pub.RecordEvent(fleet.Event{Group: g.Group, What: "demoted the old master on " + old.Node, Why: "most sentinels had replaced it with the server on " + by.Node})
			}
		}
		group.Close()
	}
}

// shouldCheckMasters reports whether to query the group for a second master. It does so on every pass if the
// local Sentinel names another master. If a replica is missing, and the local Sentinel is silent or lists a
// reachable second master, it backs off, because that can last for hours.
func (a *agent) shouldCheckMasters(g fleet.InstanceGoal, seen map[fleet.InstanceID]observe.Seen) bool {
	if s := a.localSentinel(g, seen).Report; s.Master != (fleet.Addr{}) {
		if s.Master != g.Addr {
			return true
		}
		if !slices.ContainsFunc(s.Replicas, func(r fleet.SeenInstance) bool { return r.ReportsMaster && r.Flags == "slave" }) {
			return false
		}
	}
	last := &a.instances.Of(g.ID).masterCheck
	next := masterCheck{at: a.now(), gap: masterCheckMin, replicas: len(seen[g.ID].Info.Replicas)}
	if next.replicas >= len(g.Servers)-1 {
		return false
	}
	if next.replicas == last.replicas && last.gap > 0 {
		if next.at.Sub(last.at) < last.gap {
			return false
		}
		next.gap = min(2*last.gap, masterCheckMax)
	}
	*last = next
	return true
}

// localSentinel returns the view of a group's sentinel on this node, which is empty unless one has responded.
func (a *agent) localSentinel(g fleet.InstanceGoal, seen map[fleet.InstanceID]observe.Seen) *redis.View {
	for _, other := range a.goal.Instances {
		if s := seen[other.ID].Sentinel; s != nil && other.Group == g.Group && other.GroupID == g.GroupID {
			return s
		}
	}
	return &redis.View{}
}
