package agent

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/internal/redis"
)

// heartbeatReply is the reply to one heartbeat, with the client that is now idle again.
type heartbeatReply struct {
	witness  int
	sent     time.Time
	client   *redis.SentinelClient
	confirms bool
	// unrelated is set while the witness completes the failover that promoted this master, which can take until
	// failover-timeout. Such a reply neither renews nor contests the lease.
	unrelated bool
}

// sendHeartbeats maintains the local master's lease until ctx is canceled.
func (w *lossWatch) sendHeartbeats(ctx context.Context) {
	for ctx.Err() == nil {
		w.holdLease(ctx)
	}
	if !w.agentExits() {
		w.pause.set(&w.pause.lapsed, false)
	}
}

// holdLease sends the heartbeats of one lease, and pauses writes while it has lapsed. A heartbeat uses a new connection
// if the others still await replies, so that a lost packet delays only one.
func (w *lossWatch) holdLease(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	idle := make([][]*redis.SentinelClient, len(w.witnesses.Members))
	defer func() {
		cancel()
		for _, clients := range idle {
			for _, c := range clients {
				_ = c.Close()
			}
		}
		sending.Wait()
	}()
	lease, replies := evidence.NewLease(*w.access.Load().g.Monitor, w.witnesses), make(chan heartbeatReply)
	term, timer := strconv.FormatInt(w.a.now().UnixNano(), 36), time.NewTimer(0)
	defer timer.Stop()
	for number := uint64(1); ; number++ {
		now, beat := w.a.now(), redis.Heartbeat{Term: term, Number: number}
		state := lease.State(now)
		due, next := lease.Due(now)
		w.pause.set(&w.pause.lapsed, state == evidence.Lapsed)
		switch state {
		case evidence.Abandoned:
			return
		case evidence.Unconfirmed:
			beat = redis.Heartbeat{}
		}
		for _, i := range due {
			r := heartbeatReply{witness: i, sent: now}
			if last := len(idle[i]) - 1; last >= 0 {
				r.client, idle[i] = idle[i][last], idle[i][:last]
			} else {
				r.client = w.sentinel(w.witnesses.Members[i].Addr)
			}
			sending.Go(func() { w.sendHeartbeat(ctx, beat, r, replies) })
		}
		timer.Reset(next.Sub(w.a.now()))
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case r := <-replies:
			idle[r.witness] = append(idle[r.witness], r.client)
			if !r.unrelated {
				lease.Record(w.a.now(), r.witness, r.sent, r.confirms)
			}
		}
	}
}

// sendHeartbeat sends one heartbeat, and passes on the reply or closes the client.
func (w *lossWatch) sendHeartbeat(ctx context.Context, beat redis.Heartbeat, r heartbeatReply, replies chan<- heartbeatReply) {
	monitor := w.access.Load().g.Monitor
	bounded, cancel := context.WithTimeout(ctx, monitor.LostAfter.Std())
	defer cancel()
	if entry, err := r.client.SendHeartbeat(bounded, monitor.MasterName, w.witnesses.Prefix, beat); err == nil {
		r.confirms = entry.Confirms(w.witnesses.Master.Addr)
		r.unrelated = entry.ReplacesOther(w.witnesses.Master.Addr)
		select {
		case replies <- r:
			return
		case <-ctx.Done():
		}
	}
	_ = r.client.Close()
}
