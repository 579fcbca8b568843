package agent

import (
	"context"
	"os"
	"slices"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/internal/tuning"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// tune applies the temporary settings of a server. Unlike a planned step, this also runs while the server loads its data.
func (a *agent) tune(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	server, _ := a.observer.Connections(g.ID)
	if server == nil || s.Info == nil || s.Unmoved || s.Facts.Identity != g.GroupID || s.Facts.Detached() || g.Seed != nil {
		return
	}
	m := &s.Facts.Memory
	host := tuning.Host{
		SkipsCompression: func() bool { return a.applier.SkipsCompression(g.ID, s.Info) },
		FreeMemory:       func() int64 { return a.freeMemoryShare(s.Facts.Unit.PID) },
		RunningPeers: func() int {
			absent := func(m fleet.Member) bool { return m.Addr == g.Addr || !a.observer.Listens(ctx, m.Addr) }
			return len(slices.DeleteFunc(slices.Clone(g.Servers), absent))
		},
	}
	wanted := a.instances.of(g.ID).tuning.Next(&g, s.Info, !m.AOFWasOff || !g.Config.Persistent(), host, a.now())
	if wanted == (tuning.Values{}) && m.Tuned == (converge.Memory{}).Tuned {
		return
	}
	before := m.Tuned
	if err := a.applier.Tune(ctx, apply.Target{Goal: g, Redis: server}, m, wanted); err != nil {
		a.log.WithError(err).WithField("instance", g.ID).Debug("cannot change a temporary setting; retrying")
	}
	if m.Tuned != before {
		a.observer.ResetDrift(g.ID)
	}
}

// freeMemoryShare divides the memory that is available to a process among the node's servers. It returns 0 if that is unknown.
func (a *agent) freeMemoryShare(pid int) int64 {
	free := a.outside.Size.Memory
	if a.outside.Supervisor == nil { // the process is on this host
		available, _ := kernel.FreeMemory(os.DirFS("/"), pid)
		free = min(free, available)
	}
	sentinel := func(g fleet.InstanceGoal) bool { return g.Kind != fleet.KindRedis }
	return free / int64(len(slices.DeleteFunc(slices.Clone(a.goal.Instances), sentinel)))
}

// withoutOwnChanges removes the temporary settings from a server's drift, and applies the defaults that it predates.
func (a *agent) withoutOwnChanges(ctx context.Context, g fleet.InstanceGoal, s observe.Seen, drift []fleet.Drifted) []fleet.Drifted {
	return slices.DeleteFunc(slices.Clone(drift), func(d fleet.Drifted) bool {
		if d.Name == "appendonly" {
			return s.Facts.Memory.LoadedAOF || s.Facts.Memory.LoadedRDB
		}
		names := tuning.Names()
		if i := slices.Index(names[:], d.Name); i >= 0 {
			return s.Facts.Memory.Tuned[i].Has(d.Is)
		}
		if !a.applier.IsNewDefault(&g, d) {
			return false
		}
		server, _ := a.observer.Connections(g.ID)
		_, _ = a.applier.SetBack(ctx, d, apply.Target{Goal: g, Redis: server}) // the next poll repeats it
		a.observer.ResetDrift(g.ID)
		return true
	})
}

// delaysSync reports whether a master makes its first replica wait for the others, which ends only at a poll.
func delaysSync(seen map[fleet.InstanceID]observe.Seen) bool {
	names := tuning.Names()
	for _, s := range seen {
		if s.Facts.Memory.Tuned[slices.Index(names[:], tuning.SyncDelay)].To != "" {
			return true
		}
	}
	return false
}
