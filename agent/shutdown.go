package agent

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// A master that is shutting down stops accepting writes, waits up to ten seconds for its replicas,
// and may then save its data. A replica can take over meanwhile, but the master may also resume,
// after SHUTDOWN ABORT or a failed save.

// LabelHold labels pausing writes on a master that is shutting down, or that may have been replaced.
const LabelHold effect.Label = "agent: hold the writes of a master that is ending"

// masterIsBack reports whether the master may accept writes again, because it restarted or aborted its
// shutdown. During a shutdown, it also updates the offset that replicas must reach.
func (a *failoverAttempt) masterIsBack(ctx context.Context) bool {
	if a.term.shuttingDown {
		server := a.server()
		defer server.Close()
		if a.marker != (converge.GaveUp{}) {
			a.pauseErr = a.pauseWrites(ctx, server)
		}
		bounded, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		switch info, err := server.Observe(bounded); {
		case err == nil:
			a.term.last = lastMasterState(&info)
			return !info.Ending || info.Role != fleet.RoleMaster
		case !errors.Is(err, syscall.ECONNREFUSED):
			return false // unresponsive while saving
		}
		a.term.shuttingDown = false
	}
	return a.a.observer.Listens(ctx, a.g.Addr)
}

func (a *failoverAttempt) server() *redis.Server {
	return a.via.Server(a.g.Addr, a.password.Reveal())
}

// pauseWrites pauses writes in case the master aborts its shutdown. The pause expires if no failover
// follows.
func (a *failoverAttempt) pauseWrites(ctx context.Context, server *redis.Server) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return a.a.effects.Do(ctx, LabelHold, func(ctx context.Context) error {
		return server.PauseWrites(ctx, switchover.Pause(a.g.Monitor.DownAfter.Std()))
	})
}

// keepWritesPaused renews the write pause after the failover request, because the chosen replica may take
// over late. It stops when the master exits or is demoted (see demoteReplacedMasters), or if no failover results.
func (a *failoverAttempt) keepWritesPaused(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, switchover.HoldAfterAsk)
	defer cancel()
	server := a.server()
	defer server.Close()
	half := switchover.Pause(a.g.Monitor.DownAfter.Std()) / 2
	for again := half; ; {
		if ctxtime.Sleep(ctx, again) != nil {
			return
		}
		info, err := server.Observe(ctx)
		if errors.Is(err, syscall.ECONNREFUSED) ||
			err == nil && (info.Role != fleet.RoleMaster || !info.Ending && a.noFailoverSeen(ctx)) {
			return
		}
		if again = half; a.pauseWrites(ctx, server) != nil { // the master is saving, and resumes writes if that fails
			again = pollPreconditions
		}
	}
}

// noFailoverSeen reports whether no responding sentinel has replaced the master or is failing over.
func (a *failoverAttempt) noFailoverSeen(ctx context.Context) bool {
	sentinels, _ := a.a.observer.Group(ctx, a.g, a.password)
	return !slices.ContainsFunc(sentinels, func(v fence.SentinelView) bool {
		return v.Answered && (fence.FailsOver(v) || v.Names != a.g.Addr)
	})
}

// speedUpShutdowns speeds up masters that are shutting down. It must follow watchMasters: once the replicas
// acknowledge, a master may start saving and stop responding.
func (a *agent) speedUpShutdowns(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range a.goal.Instances {
		if s := seen[g.ID]; s.Info != nil && s.Info.Role == fleet.RoleMaster && s.Info.Ending && !s.Unmoved {
			a.observer.Hasten(ctx, g.ID, s.Info)
		}
	}
}

// handleAbortedShutdown clears the GaveUp marker of a server that aborted its shutdown, once it is a replica or
// the requested failover has timed out.
func (a *agent) handleAbortedShutdown(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) {
	marker := s.Facts.Memory.GaveUp
	if marker == (converge.GaveUp{}) || s.Info == nil || s.Info.Ending {
		return
	}
	asked, err := ulid.ParseStrict(marker.Claim)
	settled := g.Monitor.DownAfter.Std() + g.Monitor.FailoverTimeout.Std()
	if s.Info.Role == fleet.RoleMaster && err == nil && a.now().Sub(ulid.Time(asked.Time())) < settled {
		return
	}
	a.updateMemory(ctx, g, &s, func(m *converge.Memory) {
		if m.GaveUp == marker {
			m.GaveUp = converge.GaveUp{}
		}
	})
}
