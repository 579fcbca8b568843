package agent

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/switchover"
)

// LabelDepose labels the demotion of a replaced master.
const LabelDepose effect.Label = "agent: have a master that was replaced follow the new one"

// Backoff for polling a group that has no local sentinel, since unresponsive members block the
// loop. The interval doubles while the replica count is unchanged.
const (
	doubtEvery = 2 * time.Second
	doubtMost  = 30 * time.Second
)

// doubted records the time, backoff and replica count of the last such poll.
type doubted struct {
	at       time.Time
	gap      time.Duration
	replicas int
}

// depose makes a replaced local master replicate from its successor. Sentinel would do so later,
// but writes accepted until then are lost.
func (a *agent) depose(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range a.goal.Instances {
		s := seen[g.ID]
		if g.Kind != fleet.KindRedis || g.Monitor == nil || g.Seed != nil || g.Assigned != fleet.Running ||
			s.Unmoved || s.Info == nil || s.Info.Role != fleet.RoleMaster || !a.doubt(g, seen) {
			continue
		}
		password, err := a.password(ctx, g)
		if err != nil {
			continue
		}
		group := openGroup(a.observer.Via(g), g, password)
		servers, sentinels := group.Look(ctx)
		if by, yes := switchover.Replaced(g.Addr, servers, sentinels); yes {
			log := a.log.WithField("instance", g.ID)
			log.Warnf("most sentinels have replaced this master by the server on %s, which it is to follow", by.Node)
			a.gaveWay[g.ID] = "most sentinels had replaced it by the server on " + by.Node + ", and its agent had it follow that one"
			if err := a.effects.Do(ctx, LabelDepose, func(ctx context.Context) error { return group.Depose(ctx, g.Addr, by.Addr) }); err != nil {
				delete(a.gaveWay, g.ID)
				log.WithError(err).Warn("it is tried again, and Sentinel does it too")
			}
		}
		group.Close()
	}
}

// doubt reports, from local observations only, whether the master may have been replaced: the local
// sentinel names another master, or no local sentinel responds and a replica is missing. The latter
// can last for hours, so it is rate-limited.
func (a *agent) doubt(g fleet.InstanceGoal, seen map[fleet.InstanceID]observe.Seen) bool {
	for _, other := range a.goal.Instances {
		s := seen[other.ID].Sentinel
		if other.Group == g.Group && s != nil && s.Report.Master != (fleet.Addr{}) {
			return s.Report.Master != g.Addr
		}
	}
	last, next := a.doubted[g.ID], doubted{at: a.now(), gap: doubtEvery, replicas: len(seen[g.ID].Info.Replicas)}
	if next.replicas >= len(g.Servers)-1 {
		return false
	}
	if next.replicas == last.replicas && last.gap > 0 {
		if next.at.Sub(last.at) < last.gap {
			return false
		}
		next.gap = min(2*last.gap, doubtMost)
	}
	a.doubted[g.ID] = next
	return true
}
