package agent

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// lapsePause is the length of one write pause of a master without a lease. The agent renews it and lets it expire,
// because CLIENT UNPAUSE would also end the pause of a switchover.
const lapsePause = 500 * time.Millisecond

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
	lapsed := make(chan time.Time, 1)
	defer close(lapsed)
	w.a.background.Go(func() { // a busy server must not delay the heartbeats
		failed := time.Time{}
		for limit := range lapsed {
			if err := w.pauseWrites(ctx, limit, lapsed); err != nil && ctx.Err() == nil && !limit.Equal(failed) {
				failed = limit // once for each pause, since it is retried in quick succession
				w.a.log.WithField("instance", w.access.Load().g.ID).WithError(err).
					Warn("cannot pause the master, so it may accept writes after it is replaced (lost_after); retrying")
			}
		}
	})
	for ctx.Err() == nil {
		w.holdLease(ctx, lapsed)
	}
}

// holdLease sends the heartbeats of one lease, and sends the pause's limit on lapsed for as long as writes must stay
// paused. A heartbeat uses a new connection if the others still await replies, so that a lost packet delays only one.
func (w *lossWatch) holdLease(ctx context.Context, lapsed chan<- time.Time) {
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
		switch {
		case state == evidence.Abandoned:
			return
		case state == evidence.Unconfirmed:
			beat = redis.Heartbeat{}
		case state == evidence.Lapsed:
			select {
			case lapsed <- lease.PauseEnd():
			default:
			}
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

// pauseWrites keeps the local server paused while signals arrive on lapsed, unless it is no longer a master. An agent
// that exits pauses it until limit, because the next agent has no lease to lose and would leave it writable.
func (w *lossWatch) pauseWrites(ctx context.Context, limit time.Time, lapsed <-chan time.Time) error {
	c := w.access.Load()
	server := c.via.Server(c.g.Addr, c.password.Reveal())
	defer func() {
		if w.agentExits() {
			_, _ = w.pauseMaster(context.WithoutCancel(ctx), server, max(limit.Sub(w.a.now()), lapsePause))
		}
		_ = server.Close()
	}()
	for first := true; ; first = false {
		if paused, err := w.pauseMaster(ctx, server, lapsePause); !paused {
			return err
		}
		if first {
			const why = "too few sentinels on other nodes confirm its heartbeats, so it may be replaced (lost_after)"
			w.a.log.WithField("instance", c.g.ID).Warn("pausing writes: " + why)
			w.a.pub.RecordEvent(fleet.Event{Group: c.g.Group, What: "paused writes to the master on " + w.a.cfg.Node, Why: why})
		}
		if ctxtime.Sleep(ctx, 2*evidence.RetryInterval) != nil || len(lapsed) == 0 {
			return nil
		}
		limit = <-lapsed
	}
}

// pauseMaster pauses the server's writes for d, if it is a master.
func (w *lossWatch) pauseMaster(ctx context.Context, server *redis.Server, d time.Duration) (paused bool, _ error) {
	if role, err := server.Role(ctx); err != nil || role.Role != fleet.RoleMaster {
		return false, err
	}
	err := w.a.effects.Do(ctx, LabelHold, func(ctx context.Context) error { return server.PauseWrites(ctx, d) })
	return err == nil, err
}
