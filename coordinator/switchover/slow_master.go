package switchover

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis/announce"
)

// A master that syncs each write answers nobody during an fsync. Once its writes are paused it is fast again, however
// slow its disk is, so only the steps before the pause and after it need patience.
const (
	// slowMasterTimeout is how long such a master may take for a reply, which can wait for two fsyncs.
	slowMasterTimeout = 20 * time.Second
	// slowReply is the time from which a reply counts as slow.
	slowReply = 250 * time.Millisecond
)

// allowForSlowMaster reports whether the master's slowness is why checks fail. The passive sentinels of a synchronous
// group may consider it down. That does not keep the agents from replacing it, so those flags are removed.
func allowForSlowMaster(state fleet.State, t switchover.Target, sentinels []switchover.Sentinel) bool {
	if t.Synchronous {
		for i := range sentinels {
			sentinels[i].Flags = "master"
		}
	}
	master, _ := switchover.NewMaster(t, sentinels)
	return assess.IsSlowServer(state, t.Group, t.NodeOf(master))
}

// connectPatiently sets r.patient, and returns a function that closes it.
func (r *run) connectPatiently() (disconnect func()) {
	if !r.o.Target.SyncsWrites {
		return func() {}
	}
	via := r.o.Via
	via.Timeout = slowMasterTimeout
	r.patient, r.patience = via.Server(r.o.Master.Addr, r.o.Password.Reveal()), slowMasterTimeout
	return func() { _ = r.patient.Close() }
}

// wasSlow reports whether a command that was sent at this time has probably waited for an fsync, and remembers that.
func (r *run) wasSlow(sent time.Time) bool {
	slow := r.patience > 0 && since(sent) > slowReply
	r.out.slow = r.out.slow || slow
	return slow
}

// awaitMasterReply queries the old master again if it has missed a poll, and replaces its entry in servers.
func (r *run) awaitMasterReply(ctx context.Context, servers []switchover.Server) {
	for i, s := range servers {
		if r.patience > 0 && s.Addr == r.o.Master.Addr && s.Error != "" && !s.Gone {
			servers[i] = announce.QueryServer(ctx, r.o.Master, r.patient)
			r.out.slow = true
		}
	}
}
