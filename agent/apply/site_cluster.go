package apply

import (
	"context"
	"errors"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
)

// setMarks publishes the site's state. A cluster's server first publishes its shard, without which it would
// be taken for a server of a group that is not a cluster.
func setMarks(ctx context.Context, s site.Step, t Target) error {
	old := s.Self.Marks
	if t.Goal.Cluster != nil {
		shard := site.ShardOf(&t.Goal, s.Memory).User(t.Goal.Group)
		if err := t.Redis.SetMark(ctx, shard, nil); err != nil {
			return err
		}
		old = slices.DeleteFunc(slices.Clone(old), func(user string) bool { return user == shard })
	}
	return t.Redis.SetMark(ctx, s.Memory.Mark().User(t.Goal.Group), old)
}

// switchMode stops a parked or frozen server with a final snapshot. The next start is in cluster mode for
// site.Attach, and outside it for site.Leave.
func (a *Applier) switchMode(ctx context.Context, s site.Step, t Target) error {
	err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		m.Site.Joins, m.Site.Saved, m.Tries = s.Do == site.Attach, "", converge.Tries{}
		if s.Self.Offset > 1 { // otherwise it has not replicated since it started, and saves no position
			m.Site.Saved = site.Position(s.Self.ReplID, s.Self.Offset)
		}
	})
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelRestart, func(ctx context.Context) error {
		if err := t.Redis.Shutdown(ctx, false); !errors.Is(err, redis.ErrUnreachable) { // saving can take long
			return err
		}
		return nil
	})
}

// clusterSiteConf writes the shard marker and the mode of a cluster's server to f.
func clusterSiteConf(g *fleet.InstanceGoal, m site.Memory, f *redisconf.File) {
	f.Add("user", site.ShardOf(g, m).User(g.Group), "off")
	if f.Set("cluster-enabled", "yes"); m.Detached {
		f.Set("cluster-enabled", "no")
	}
}
