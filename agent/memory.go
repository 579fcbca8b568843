package agent

import (
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/events"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// persistObservation persists, outside the data directory, what a later start needs: whether the instance had
// data, and its replication IDs (no-empty-master).
func (a *agent) persistObservation(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if s.Facts.Origin != nil && s.Facts.Origin.Gone { // nothing to move: the instance is new on this node
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.Moved = true })
	}
	if s.Sentinel != nil && s.Sentinel.Uptime >= converge.Settled {
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.Tries = converge.Tries{} })
	}
	if s.Info == nil || s.Facts.Problem != "" {
		return
	}
	preference := converge.NextPreference(&g, s.Facts)
	a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.Preference = preference })
	if g.Seed == nil && !s.Unmoved && s.Info.Role == fleet.RoleReplica && s.Info.SyncInProgress {
		// The replica's files are stale until the sync has loaded (hazard D3).
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.RaisePriority = true })
	}
	if !s.Info.Loading || s.Info.SyncInProgress { // a server reports AOF as off while loading it
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.AOFWasOff = withoutAOF(m.AOFWasOff, s.Info) })
	}
	if s.Info.Loading {
		return
	}
	e, short := events.KeyLoss(g, a.cfg.Node, *s)
	a.updateMemory(ctx, g, s, func(m *converge.Memory) {
		m.HadData = keyCount(*s) > 0
		m.ReplID = s.Info.ReplID
		m.Begun = ""
		m.MetEngineBug = m.MetEngineBug || len(s.EngineBugs) > 0
		m.Skips, m.LacksKeys, m.Corrupt = s.Skips, s.LacksKeys, false
		m.Resumed = m.Resumed && m.AOFWasOff && g.Config.Persistent()
		m.Beside = converge.LargestReplica{}
		m.Lineages = m.Lineages.With(s.Info.ReplID2, s.FileLineage, s.Info.ReplID)
		m.Served = m.Served || g.Seed == nil
		m.Boot = s.Facts.Boot
		if (s.Info.Role == fleet.RoleMaster || s.Info.LinkUp) && !s.Facts.Unit.Stopping && s.Facts.Memory.StoppedUnder != "" {
			m.StoppedUnder = ""
		}
		if s.Cluster != nil {
			m.Seat = m.Seat.Seen(g.Cluster, s.Facts.Cluster.View, s.Cluster)
			m.FellBehind = s.Facts.Cluster.FellBehind
		}
		m.Retried = m.Retried && s.Info.Uptime < trustedAfter
		if s.EmptyMark != "" {
			m.EmptyMark = s.EmptyMark
		}
		if s.Info.Uptime >= converge.Settled {
			m.Tries = converge.Tries{}
		}
	})
	if short && s.Facts.Memory.Beside == (converge.LargestReplica{}) { // report only once
		a.pub.RecordEvent(e)
	}
}

// withoutAOF reports whether the server's AOF is off or still stale. Enabling AOF starts a rewrite,
// which may have to wait for other saves.
func withoutAOF(was bool, info *redis.Info) bool {
	return !info.AOF || was && info.AOFRewrite
}

// updateMemory updates an instance's persistent state, and writes it only if it changed.
func (a *agent) updateMemory(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen, note func(*converge.Memory)) {
	m := s.Facts.Memory
	if note(&m); m == s.Facts.Memory {
		return
	}
	err := a.effects.Do(ctx, LabelMemory, func(context.Context) (err error) {
		m, err = state.UpdateInstance(a.store, g.ID, note)
		return err
	})
	if err != nil {
		a.log.WithError(err).Warn("cannot save the instance's state")
		return
	}
	s.Facts.Memory = m
}

// keyCount returns an instance's key count, excluding redfleet's probe key.
func keyCount(s observe.Seen) int64 {
	n := s.Info.Keys
	if s.ProbeSeen != "" {
		n--
	}
	return n
}
