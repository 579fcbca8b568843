package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// readTimeout is the timeout for reading a witness's heartbeats. It leaves part of evidence.RequestWindow for the
// request.
const readTimeout = 200 * time.Millisecond

// receivedBeats holds the highest heartbeat number that the deputy has read in each term.
type receivedBeats struct {
	newest map[string]uint64
	// at is when it last read a new heartbeat. All that it knows were sent earlier.
	at time.Time
}

// add records heartbeats that were read at now, and returns the connection with the newest one if that is new.
func (r *receivedBeats) add(now time.Time, beats []redis.Heartbeat) (client string) {
	for _, b := range beats {
		if b.Number > r.newest[b.Term] {
			r.newest[b.Term], r.at, client = b.Number, now, b.Client
		}
	}
	return client
}

// watchHeartbeats reads the master's heartbeats from the local sentinel, and investigates once each time they stop.
func (w *lossWatch) watchHeartbeats(ctx context.Context) {
	monitor := *w.access.Load().g.Monitor
	interval, received := evidence.HeartbeatInterval(monitor), receivedBeats{newest: map[string]uint64{}}
	local := w.sentinel(w.witnesses.Members[0].Addr)
	defer func() { _ = local.Close() }()
	client, beating := "", false
	for wait := time.Duration(0); ctxtime.Sleep(ctx, wait) == nil; {
		beats, err := local.Heartbeats(ctx, w.witnesses.Prefix, client)
		if err != nil { // the password may have changed
			_ = local.Close()
			local = w.sentinel(w.witnesses.Members[0].Addr)
		}
		switch client = received.add(w.a.now(), beats); {
		case client != "":
			if !beating { // leftovers of earlier terms must not look new during an investigation
				w.readWitnesses(ctx, &received)
			}
			beating, wait = true, interval
		case !beating:
			wait = monitor.LostAfter.Std()
		case w.a.now().Sub(received.at) < 2*interval:
			wait = evidence.RetryInterval
		default:
			if beating, wait = false, interval; len(beats) > 0 { // an agent that exits takes its heartbeats with it
				w.investigate(ctx, &received)
			}
		}
	}
}

// investigate requests a failover once the master's node has been silent for lost_after. It gives up as soon as the
// node's kernel responds, or after evidence.Patience.
func (w *lossWatch) investigate(ctx context.Context, received *receivedBeats) {
	c, master := w.access.Load(), w.witnesses.Master
	a := &failoverAttempt{a: w.a, by: roles.LostNode, g: c.g, password: c.password, via: c.via, lost: master.Node}
	a.g.Addr = master.Addr
	a.g.Sentinels = w.witnesses.Members // every query to the lost node would wait for its timeout
	a.g.Servers = slices.DeleteFunc(slices.Clone(c.g.Servers), func(m fleet.Member) bool { return m == master })
	lostAfter := c.g.Monitor.LostAfter.Std()
	silent, cancel := context.WithDeadline(ctx, received.at.Add(lostAfter+evidence.RequestDeadline(*c.g.Monitor)))
	var probing sync.WaitGroup
	defer probing.Wait()
	defer cancel()
	probing.Go(func() { w.probeKernel(silent, cancel) })
	w.readWitnesses(silent, received) // another witness may have a later heartbeat
	d := evidence.Decision{Verdict: evidence.Wait}
	for d.Verdict == evidence.Wait {
		if ctxtime.Sleep(silent, max(received.at.Add(lostAfter).Sub(w.a.now()), pollPreconditions)) != nil {
			break
		}
		seen := evidence.Case{Node: master.Node, Self: master.Addr, Claimed: w.a.cfg.Node}
		seen.Sentinels, seen.Servers = observe.Group(silent, a.via, a.g, a.password)
		if len(seen.Sentinels) < len(c.g.Sentinels) {
			seen.Sentinels = append(seen.Sentinels, fence.SentinelView{Node: master.Node})
		}
		seen.Monitor = sentinel.WithLowestThresholds(*c.g.Monitor, seen.Sentinels)
		began := w.a.now()
		holders := w.readWitnesses(silent, received)
		a.term.endedAt = received.at.Add(lostAfter)
		seen.SinceEnd = began.Sub(a.term.endedAt)
		if d = evidence.DecideLoss(seen, holders); d.Verdict == evidence.Ask {
			window, cancel := context.WithDeadline(silent, began.Add(evidence.RequestWindow))
			err := a.sendFailover(window, d)
			cancel()
			if err == nil {
				a.marker = converge.GaveUp{Sentinel: d.Sentinel}
				a.announcePromotion(ctx)
				return
			}
			d.Reason = err.Error()
		}
	}
	if d.Reason != "" && ctx.Err() == nil {
		w.a.log.WithField("instance", c.g.ID).Infof("heartbeats from %s stopped; not requesting a failover: %s",
			master.Node, d.Reason)
	}
}

// readWitnesses adds the heartbeats of all witnesses to heard, and returns the nodes of those that hold any.
func (w *lossWatch) readWitnesses(ctx context.Context, received *receivedBeats) (holders []string) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	beats := make([][]redis.Heartbeat, len(w.witnesses.Members))
	var all sync.WaitGroup
	for i, m := range w.witnesses.Members {
		all.Go(func() {
			c := w.sentinel(m.Addr)
			defer func() { _ = c.Close() }()
			beats[i], _ = c.Heartbeats(ctx, w.witnesses.Prefix, "") // a witness that fails does not count
		})
	}
	all.Wait()
	for i, m := range w.witnesses.Members {
		if received.add(w.a.now(), beats[i]); len(beats[i]) > 0 {
			holders = append(holders, m.Node)
		}
	}
	return holders
}

// probeKernel connects to the master's node again and again, and calls alive when a connection is accepted or refused.
// It also tries the sentinel's port, because the accept queue of a busy server can be full.
func (w *lossWatch) probeKernel(ctx context.Context, alive func()) {
	targets := []fleet.Member{w.witnesses.Master}
	if m, ok := w.access.Load().g.SentinelOn(w.witnesses.Master.Node); ok {
		targets = append(targets, m)
	}
	var all sync.WaitGroup
	defer all.Wait()
	for ok := true; ok; ok = ctxtime.Sleep(ctx, evidence.RetryInterval) == nil {
		for _, m := range targets {
			all.Go(func() {
				if kernelResponds(ctx, w.a.outside.Network, m.Addr) {
					alive()
				}
			})
		}
	}
}
