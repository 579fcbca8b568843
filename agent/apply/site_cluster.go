package apply

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/templates"
)

// The directives with which a master refuses writes.
const (
	minReplicas    = "min-replicas-to-write"
	minReplicasLag = "min-replicas-max-lag"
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
// site.Attach, and outside it for site.Leave. The server saves before it is told to stop, because systemd
// limits the time that a stop may take.
func (a *Applier) switchMode(ctx context.Context, s site.Step, t Target) error {
	if s.Do == site.Leave {
		if err := a.stopStream(ctx, s.Self, t); err != nil {
			return err
		}
	}
	if err := a.saveSnapshot(ctx, s, t); err != nil {
		return err
	}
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
		if err := t.Redis.Shutdown(ctx, true); !errors.Is(err, redis.ErrUnreachable) { // it may wait for replicas
			return err
		}
		return nil
	})
}

// stopStream keeps the offset of a frozen server from advancing while it saves. A master that started frozen
// still expires keys. A replica would reconnect to its master, which may already replicate from the other site.
func (a *Applier) stopStream(ctx context.Context, self site.Server, t Target) error {
	if self.Master {
		return a.Effects.Do(ctx, LabelSitePark, func(ctx context.Context) error {
			return t.Redis.PauseWrites(ctx, time.Hour)
		})
	}
	if err := a.hide(ctx, t); err != nil { // a restarted master no longer admits this login
		return err
	}
	return a.Effects.Do(ctx, LabelSitePark, t.Redis.EndMasterLink)
}

// joined lets a master that started frozen accept writes, and ends the server's detachment.
func (a *Applier) joined(ctx context.Context, s site.Step, t Target) error {
	least, lag, err := a.writeLimits(t)
	if err != nil {
		return err
	}
	if s.Self.Frozen {
		if err := a.configSet(ctx, LabelSiteAttach, t, minReplicasLag, lag, minReplicas, least); err != nil {
			return err
		}
	}
	if s.Self.Master { // also if an earlier attempt stopped before this
		err := a.Effects.Do(ctx, LabelRewrite, func(ctx context.Context) error {
			return a.rewrite(ctx, t, minReplicas, minReplicasLag)
		})
		if err != nil {
			return err
		}
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		m.Site.Detached, m.Site.Joins, m.Site.Saved = false, false, ""
	})
}

// writeLimits returns the values of minReplicas and minReplicasLag for a server that is not frozen.
func (a *Applier) writeLimits(t Target) (least, lag string, _ error) {
	node, err := a.node(t)
	if err != nil {
		return "", "", err
	}
	rendered, err := a.Templates.Redis(templates.NewRedisData(t.Goal, node, nil))
	if err != nil {
		return "", "", err
	}
	f, err := redisconf.Parse(rendered)
	if err != nil {
		return "", "", err
	}
	return cmp.Or(lastArg(f, minReplicas), "0"), cmp.Or(lastArg(f, minReplicasLag), redis.FrozenLag), nil
}

// prepareFreeze returns an edit of redis.conf. It starts a promoted master frozen if its AOF is off, since its
// first writes would not be on disk. For any other start, it undoes that.
func (a *Applier) prepareFreeze(s converge.Step, t Target, aofOff bool) (func(*redisconf.File), error) {
	if t.Goal.Site == nil || t.Goal.Cluster == nil {
		return func(*redisconf.File) {}, nil
	}
	least, lag, err := a.writeLimits(t)
	frozen := s.Site.Memory.Joins && s.Follow == (fleet.Addr{}) && aofOff && t.Goal.Config.Persistent()
	if frozen {
		least, lag = redis.FrozenReplicas, redis.FrozenLag
	}
	return func(f *redisconf.File) {
		if frozen || lastArg(f, minReplicas) == redis.FrozenReplicas {
			f.Set(minReplicas, least)
			f.Set(minReplicasLag, lag)
		}
	}, err
}

// clusterSiteConf writes the shard marker and the mode of a cluster's server to f.
func clusterSiteConf(g *fleet.InstanceGoal, m site.Memory, f *redisconf.File) {
	f.Add("user", site.ShardOf(g, m).User(g.Group), "off")
	if f.Set("cluster-enabled", "yes"); m.Detached {
		f.Set("cluster-enabled", "no")
	}
}
