package progress

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/saving"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// queryTimeout limits the query of a replica's master, which blocks the main loop.
const queryTimeout = 500 * time.Millisecond

// Watcher follows the work of the node's servers. Only the agent's main loop may use it.
type Watcher struct {
	DataDir  string
	Observer *observe.Observer
	Now      func() time.Time

	servers instance.Map[workState]
}

// workState follows a server's loads, syncs and saves.
type workState struct {
	Tracker
	// restart is the goal's Restart. The work of a new rollout is not another attempt at earlier work.
	restart int
	source  syncSource
}

// syncSource is a master's view of a replica's full sync. Only the master knows that the replica is waiting, and how
// far a diskless transfer has come.
type syncSource struct {
	nextQuery time.Time
	waiting   bool
	forked    redis.Portion
}

// Track updates a server's progress, and clears s.Lingers while its stop advances.
func (w *Watcher) Track(ctx context.Context, g fleet.InstanceGoal, password secret.Password, s *observe.Seen) {
	if g.Kind != fleet.KindRedis {
		return
	}
	work := w.servers.Of(g.ID)
	if work.restart != g.Restart {
		work.restart = g.Restart
		work.Forget()
	}
	if s.Info != nil {
		work.source = w.querySyncSource(ctx, g, password, s.Info, work.source)
	}
	work.Observe(w.Now(), sampleWork(apply.Dir(w.DataDir, g.ID), *s, work.source))
	s.Lingers = s.Lingers && !work.Moving(w.Now())
}

func (w *Watcher) querySyncSource(
	ctx context.Context, g fleet.InstanceGoal, password secret.Password, i *redis.Info, last syncSource,
) syncSource {
	followsMember := slices.ContainsFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == i.Master })
	switch {
	case i.LinkUp || !followsMember || i.Loaded.Total > 1:
		return syncSource{}
	case last.nextQuery.IsZero():
		return syncSource{nextQuery: w.Now().Add(ShownAfter)}
	case w.Now().Before(last.nextQuery):
		return last
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	master := w.Observer.Via(g).Server(i.Master, password.Reveal())
	defer master.Close()
	info, err := master.Observe(ctx)
	if err != nil { // a silent master must not slow down every pass
		return syncSource{nextQuery: w.Now().Add(Interval), forked: last.forked}
	}
	waits := func(r redis.Replica) bool {
		return fleet.Unalias(g.Servers, r.Addr) == g.Addr && r.State != redis.Online
	}
	return syncSource{w.Now().Add(ShownAfter), slices.ContainsFunc(info.Replicas, waits), info.Forked}
}

// sampleWork returns what the server in dir is doing.
func sampleWork(dir string, s observe.Seen, source syncSource) Sample {
	sample := func(stage fleet.WorkStage, own, otherwise redis.Portion) Sample {
		if own.Total > 1 { // an unknown size is shown as -1, 0 or 1
			otherwise = own
		}
		return Sample{Stage: stage, Bytes: own.Done, Done: otherwise.Done, Total: otherwise.Total}
	}
	switch i := s.Info; {
	case s.Facts.Unit.State != fleet.UnitActive:
		return Sample{}
	case i == nil:
		if bytes := saving.Snapshot(dir, s.Facts.Unit.PID); bytes > 0 {
			return Sample{Stage: fleet.WorkSaving, Bytes: bytes}
		}
		return Sample{Silent: true}
	case i.SyncInProgress && (i.Loading || i.Loaded.Done > 0): // with swapdb, it serves its old data meanwhile
		return sample(fleet.WorkSyncLoad, i.Loaded, source.forked)
	case i.Loading:
		return sample(fleet.WorkLoading, i.Loaded, redis.Portion{})
	case i.SyncInProgress && i.Received.Done > 0:
		return sample(fleet.WorkSyncReceive, i.Received, source.forked)
	case i.SyncInProgress || source.waiting:
		return sample(fleet.WorkSyncWait, redis.Portion{}, source.forked)
	case i.AOFRewrite && s.Facts.Memory.AOFWasOff:
		return sample(fleet.WorkAOF, redis.Portion{Done: saving.Rewrite(dir)}, i.Forked)
	case s.Facts.Unit.Stopping || i.Role != fleet.RoleMaster && !i.LinkUp:
		return Sample{}
	default:
		return sampleBackground(i)
	}
}

// sampleBackground returns what a healthy server is writing in a child process. That has no position, so it extends no
// deadline. The snapshot for a full sync is shown at the replica.
func sampleBackground(i *redis.Info) Sample {
	s := Sample{Healthy: true}
	switch syncs := func(r redis.Replica) bool { return r.State != redis.Online }; {
	case i.Snapshot && !slices.ContainsFunc(i.Replicas, syncs):
		s.Stage = fleet.WorkSaving
	case i.AOFRewrite && !i.Snapshot:
		s.Stage = fleet.WorkAOF
	default:
		return s
	}
	s.Done, s.Total = i.Forked.Done, i.Forked.Total
	return s
}

// AddTo adds a server's progress to its report.
func (w *Watcher) AddTo(r *fleet.InstanceReport, s observe.Seen) {
	work := w.servers.Of(r.ID)
	r.Progress, r.AdvancedAt = work.Shown, work.AdvancedAt
	if r.Progress == nil || !work.Moving(w.Now()) {
		return
	}
	stops := r.Unit.Stopping || r.Progress.Stage == fleet.WorkSaving
	if stops { // the step that stops it times out at every attempt
		r.Failure = fleet.Failure{}
	}
	if r.State != fleet.Running && s.Facts.Problem == "" && (stops || r.IsLoading()) {
		r.Reason = "it is " + r.Progress.String()
	}
}
