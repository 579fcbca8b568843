package observe

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/failures"
)

// absentPeerWait is how long a replica postpones its full sync for another that is missing, and may be restarting.
const absentPeerWait = time.Minute

// skipWatch is the state of watchSkips for one process.
type skipWatch struct {
	failures.Watch
	// polled is set after the first poll. failedBefore has the counts of the two previous polls, oldest first.
	polled          bool
	failedBefore    [2]int64
	peerAbsentSince time.Time
}

// bytesPerFailure is the most that a failure and its dump of the backlog usually add to the log. maxLogBytes limits the
// cost of a poll.
const bytesPerFailure, maxLogBytes = 1 << 10, 32 << 20

// countSkips updates the count of skipped writes. It costs nothing unless a command has failed or modules are loaded.
func (o *Observer) countSkips(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) (err error) {
	w, counts, replica := &state.skips, s.Info.Failures(), s.Info.Role == fleet.RoleReplica
	if stored := s.Facts.Memory.Skips; !w.polled && stored.RunID == s.Info.RunID {
		w.Resume(stored.Baseline)
	}
	if counts.Failed < w.failedBefore[1] {
		w.failedBefore = [2]int64{}
	}
	var log []byte
	// Each part of the log is read twice, because the journal can lag.
	if unread := counts.Failed - w.failedBefore[0]; unread > 0 && o.Log != nil && !s.Unmoved {
		log = o.Log(ctx, g, min(unread*bytesPerFailure, maxLogBytes))
	}
	detailed := counts.Failed > 0 || replica && len(g.Config.Modules()) > 0
	if detailed {
		if counts, err = state.server.Failures(ctx); err != nil {
			return err
		}
	}
	if s.Unmoved && !w.polled { // it may have synced in full since its failures, long before its adoption
		counts.Linked = false
	}
	w.Update(counts, failures.OfProcess(failures.InLog(string(log)), state.pid, counts.Failed-w.failedBefore[0]))
	w.polled, w.failedBefore = true, [2]int64{w.failedBefore[1], s.Info.Skipped}
	if doubtful := s.Unmoved && w.Baseline > 0; detailed && replica && !doubtful {
		_ = state.server.PublishBaseline(ctx, o.Now(), w.Baseline) // without it, others count every failure
	}
	return nil
}

// watchSkips finds out whether a replica lacks a write that it failed to run, and whether it may sync in full now.
func (o *Observer) watchSkips(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) {
	r, w := s.Facts.Redis, &state.skips
	s.Skips = s.Facts.Memory.Skips
	if err := o.countSkips(ctx, g, state, s); err == nil {
		s.Skips = s.Skips.Observed(r, w.Skipped > 0).Explained(r, s.Info.RunID, w.Baseline, w.Cause)
	}
	r.Skipped, s.LoadFailure = s.Skips.Lacking, w.LoadCause
	if !converge.ResyncDue(&g, s.Facts, o.Now()) {
		return
	}
	master, err := state.queryMaster(ctx, r.Master, queryTimeout)
	if err != nil || master.Ending || !engineOf(s.Info).Reads(engineOf(&master)) {
		return
	}
	syncing := slices.ContainsFunc(master.Replicas, func(r redis.Replica) bool { return r.State != redis.Online })
	absent := false
	for _, peer := range queryServers(ctx, state.via, g, state.password.Reveal()) {
		syncing = syncing || peer.Loading
		absent = absent || peer.Addr != r.Master && !peer.LinkUp
	}
	absent = absent && g.Synchronous == 0 // the clients of a synchronous group are then waiting for this replica
	r.MayResync = state.skips.peersAllow(o.Now(), syncing, absent)
}

// peersAllow reports whether no other replica is restarting or syncing (promise one-at-a-time).
func (w *skipWatch) peersAllow(now time.Time, syncing, absent bool) bool {
	if syncing || !absent {
		w.peerAbsentSince = time.Time{}
		return !syncing
	}
	if w.peerAbsentSince.IsZero() {
		w.peerAbsentSince = now
	}
	return now.Sub(w.peerAbsentSince) >= absentPeerWait
}

func engineOf(i *redis.Info) fleet.EngineReport {
	return fleet.EngineReport{Name: i.Engine, Version: i.Version}
}
