package settings

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/tuning"
	"github.com/redfleet/redfleet/internal/fleet"
)

// tune applies the temporary settings of a server. Unlike a planned step, this also runs while the server loads its data.
func (k *Checker) tune(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	server, _ := k.Observer.Connections(g.ID)
	if server == nil || s.Info == nil || s.Unmoved || s.Facts.Identity != g.GroupID || s.Facts.Detached() || g.Seed != nil {
		return
	}
	m := &s.Facts.Memory
	host := tuning.Host{
		SkipsCompression: func() bool { return k.Applier.SkipsCompression(g.ID, s.Info) },
		FreeMemory:       func() int64 { return k.FreeMemory(s.Facts.Unit.PID) },
		RunningPeers: func() int {
			absent := func(m fleet.Member) bool { return m.Addr == g.Addr || !k.Observer.Listens(ctx, m.Addr) }
			return len(slices.DeleteFunc(slices.Clone(g.Servers), absent))
		},
	}
	wanted := k.tuning.Of(g.ID).Next(&g, s.Info, !m.AOFWasOff || !g.Config.Persistent(), host, k.Now())
	if wanted == (tuning.Values{}) && m.Tuned == (converge.Memory{}).Tuned {
		return
	}
	before := m.Tuned
	if err := k.Applier.Tune(ctx, apply.Target{Goal: g, Redis: server}, m, wanted); err != nil {
		k.Log.WithError(err).WithField("instance", g.ID).Debug("cannot change a temporary setting; retrying")
	}
	if m.Tuned != before {
		k.Observer.ResetDrift(g.ID)
	}
}

// DelaysSync reports whether a master makes its first replica wait for the others, which ends only at a poll.
func DelaysSync(seen map[fleet.InstanceID]observe.Seen) bool {
	names := tuning.Names()
	for _, s := range seen {
		if s.Facts.Memory.Tuned[slices.Index(names[:], tuning.SyncDelay)].To != "" {
			return true
		}
	}
	return false
}
