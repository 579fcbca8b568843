package observe

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// absentPeerWait is how long a replica postpones its full sync for another that is missing, and may be restarting.
const absentPeerWait = time.Minute

// skipWatch is the state of watchSkips for one process.
type skipWatch struct {
	failures        counter
	peerAbsentSince time.Time
}

// watchSkips finds out whether a replica lacks a write that it failed to run, and whether it may sync in full now.
func (o *Observer) watchSkips(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) {
	r, failed := s.Facts.Redis, s.Info.Skipped > 0
	if s.Unmoved { // it may have synced in full since, long before its adoption
		failed = state.skips.failures.grew(s.Info.Skipped)
	}
	s.Skips = s.Facts.Memory.Skips.Observed(r, failed)
	r.Skipped = s.Skips.Lacking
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
