package synchronous

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// stallAfter is the time for a reply that starts a measurement. A query can arrive in the middle of an fsync.
	stallAfter = insync.SlowFsync - 2*maxInterval
	// A measurement takes a reading every readingInterval, and ends measureFor after the last slow reply.
	readingInterval, measureFor = 250 * time.Millisecond, 30 * time.Second
)

// diskWatch tells a master's slow disk from its slow commands. It does nothing until the master, or the local server,
// is slow to answer. Each agent then turns on the latency monitor of its own server, and those of the replicas
// compare.
type diskWatch struct {
	stalled chan struct{}
	// found is set while the master's disk is much slower than the local one.
	found atomic.Pointer[fleet.SlowDisk]
}

// noteReply takes the result of a query that has just ended.
func (w *diskWatch) noteReply(s insync.Server) {
	if time.Since(s.AskedAt) > stallAfter {
		wakeup.Send(w.stalled)
	}
}

// run measures after each stall, until ctx is canceled. via logs in as the default user.
func (w *diskWatch) run(ctx context.Context, m *Member, in *Input, via redis.Network) {
	via.Timeout = fleet.MaxBusy
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.stalled:
			w.measure(ctx, m, in, via)
		}
	}
}

// measure takes readings until the stalls have ended. After an error, the comparison starts again.
func (w *diskWatch) measure(ctx context.Context, m *Member, in *Input, via redis.Network) {
	servers := map[string]*redis.Server{}
	for _, s := range in.Goal.Servers {
		client := via.Server(s.Addr, in.Password.Reveal())
		defer client.Close()
		defer context.AfterFunc(ctx, func() { _ = client.Close() })() // ends a query
		servers[s.Node] = client
	}
	own := servers[m.Node]
	if own == nil {
		return
	}
	setMonitor := func(value string) {
		_ = m.Effects.Do(ctx, LabelMeasure, func(ctx context.Context) error { // the next reading shows a failure
			return own.ConfigSet(ctx, insync.LatencyMonitor, value)
		})
	}
	var comparison insync.DiskComparison
	for stalledAt := time.Now(); time.Since(stalledAt) < measureFor && ctxtime.Sleep(ctx, readingInterval) == nil; {
		local, err := own.ReadDisk(ctx)
		if err == nil && local.Threshold == 0 {
			setMonitor(insync.LatencyThreshold)
		}
		var fsync time.Duration
		set := m.Status().Report
		if set != nil && set.Master != m.Node && servers[set.Master] != nil {
			master, _ := servers[set.Master].ReadDisk(ctx)
			fsync = comparison.Add(master, local)
		}
		if fsync == 0 {
			w.found.Store(nil)
		} else { // the first figure stays, because each change of a report is a write to Consul
			rounded := fleet.Duration(fsync.Round(100 * time.Millisecond))
			w.found.CompareAndSwap(nil, &fleet.SlowDisk{Node: set.Master, Fsync: rounded, Faster: []string{m.Node}})
		}
		if wakeup.Received(w.stalled) {
			stalledAt = time.Now()
		}
	}
	w.found.Store(nil)
	if live, _ := own.ConfigGet(ctx, insync.LatencyMonitor); live[insync.LatencyMonitor] == insync.LatencyThreshold {
		setMonitor("0")
	}
}
