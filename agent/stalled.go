package agent

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelUnstall labels every remedy for a stalled failover, and for its misdirected clients.
const LabelUnstall effect.Label = "agent: repair a stalled failover"

const (
	// pollStalled is the poll interval of a group whose local sentinel has no working master.
	pollStalled = 250 * time.Millisecond
	// silentAfter is how long before down-after a watch starts, and the least silence that starts one.
	silentAfter = 2 * time.Second
	// retryFor is how long failover-timeout stays lowered if no sentinel is elected. Sentinel adds up to 1 s at random.
	retryFor = 2*switchover.RetryTimeout + 1500*time.Millisecond
	// stallWatchFor is how long a watch uses one goal and password before the loop starts a new one.
	stallWatchFor = time.Minute
)

// watchStalledFailovers starts a background watch for each local sentinel that has no working master, or was left with a
// lowered failover-timeout.
func (a *agent) watchStalledFailovers(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range a.goal.Instances {
		s, running := seen[g.ID], &a.instances.Of(g.ID).watchingStall
		if s.Sentinel == nil || s.Unmoved || g.Assigned != fleet.Running ||
			!a.owner(g.ID).Allows(roles.FailoverRepair) || !needsStallWatch(s.Sentinel.Master) {
			continue
		}
		password, err := a.secrets.Password(ctx, g)
		if err != nil || running.Swap(true) {
			continue
		}
		via := a.observer.Via(g)
		a.background.Go(func() {
			defer running.Store(false)
			w := stallWatch{a: a, g: g, group: openGroup(via, g, password), own: via.Sentinel(g.Addr, g.SentinelPassword(password.Reveal()))}
			defer w.group.Close()
			defer w.own.Close()
			var announcing sync.WaitGroup
			defer announcing.Wait()
			electing, stop := context.WithCancel(ctx)
			defer stop()
			announcing.Go(func() { w.announceElection(electing, via, password) })
			if err := w.run(ctx); ctx.Err() != nil {
				_ = w.restoreTimeout(context.WithoutCancel(ctx)) // otherwise the next agent restores it
			} else if err != nil {
				a.log.WithField("instance", g.ID).WithError(err).Warn("cannot check for a stalled failover; retrying")
			}
		})
	}
}

func needsStallWatch(master redis.Instance) bool {
	demoted := master.Has("master") && !master.ReportsMaster
	silent := master.LastAnswer > max(silentAfter, master.DownAfter-silentAfter)
	return master.Down() || master.Has("failover_in_progress") || demoted || silent ||
		master.FailoverTimeout == switchover.RetryTimeout
}

// stallWatch applies the remedies of switchover.Stalled to one sentinel.
type stallWatch struct {
	a     *agent
	g     fleet.InstanceGoal
	group *announce.Group
	own   *redis.SentinelClient
}

// run polls the group until the sentinel has a working master and its normal failover-timeout.
func (w stallWatch) run(ctx context.Context) error {
	var last switchover.Stall
	var outdated fleet.Addr // a server that the sentinel listed as master when it no longer was
	for began, since := w.a.now(), w.a.now(); ctxtime.Sleep(ctx, pollStalled) == nil; {
		master, err := w.own.Master(ctx, w.g.Monitor.MasterName)
		if err == nil && outdated != master.Addr {
			err = w.disconnectClients(ctx, outdated)
		}
		if err != nil || !needsStallWatch(master) {
			return err
		}
		servers, sentinels := w.group.Poll(ctx)
		if outdated = (fleet.Addr{}); master.FailoverState == "reconf_slaves" || !switchover.IsMaster(master.Addr, servers) {
			outdated = master.Addr
		}
		stall := switchover.Stalled(w.g.Addr, servers, sentinels)
		if stall != last || w.a.now().Sub(since) > stall.After+retryFor {
			last, since = stall, w.a.now()
		}
		due, lowered := stall.Remedy != 0 && w.a.now().Sub(since) >= stall.After, master.FailoverTimeout == switchover.RetryTimeout
		switch {
		case lowered && (!due || stall.Remedy != switchover.Retry):
			err = w.restoreTimeout(ctx)
		case due && !lowered:
			w.a.log.WithField("instance", w.g.ID).Warnf("repairing a stalled failover: %s", stall.Why)
			err = w.a.effects.Do(ctx, LabelUnstall, w.a.owner(w.g.ID).Guard(roles.FailoverRepair, func(ctx context.Context) error {
				return w.applyRemedy(ctx, stall, master.Addr, sentinels)
			}))
		case !due && w.a.now().Sub(began) > stallWatchFor:
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w stallWatch) applyRemedy(ctx context.Context, stall switchover.Stall, named fleet.Addr, sentinels []switchover.Sentinel) error {
	switch stall.Remedy {
	case switchover.UndoPromotion:
		return w.group.Demote(ctx, stall.Server.Addr, named)
	case switchover.Reinstate:
		return w.group.Server(named).ReplicaOf(ctx, fleet.Addr{})
	case switchover.Correct:
		peer := sentinels[slices.IndexFunc(sentinels, func(s switchover.Sentinel) bool { return s.Member() == stall.Peer })]
		return w.group.Announce(ctx, switchover.Asked{Of: peer.Member()},
			switchover.Announcement{Master: stall.Server, Epoch: stall.Epoch, ID: peer.MyID, To: []fleet.Member{{Addr: w.g.Addr}}})
	default:
		return w.setTimeout(ctx, switchover.RetryTimeout)
	}
}

// disconnectClients disconnects the clients of a former master that runs as a replica. The sentinel may have sent some
// there, and one that only publishes would never notice.
func (w stallWatch) disconnectClients(ctx context.Context, former fleet.Addr) error {
	server := w.group.Server(former)
	if server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, announce.PollTimeout)
	defer cancel()
	if info, err := server.Observe(ctx); err == nil && info.Role == fleet.RoleReplica {
		return w.a.effects.Do(ctx, LabelUnstall, server.EndClients)
	}
	return nil // a stopped server has no clients, and a master loses them when it is demoted
}

// restoreTimeout resets a lowered failover-timeout.
func (w stallWatch) restoreTimeout(ctx context.Context) error {
	if master, err := w.own.Master(ctx, w.g.Monitor.MasterName); err != nil || master.FailoverTimeout != switchover.RetryTimeout {
		return err
	}
	return w.a.effects.Do(ctx, LabelUnstall, func(ctx context.Context) error { return w.setTimeout(ctx, w.g.Monitor.FailoverTimeout.Std()) })
}

func (w stallWatch) setTimeout(ctx context.Context, d time.Duration) error {
	return w.own.SetOption(ctx, w.g.Monitor.MasterName, "failover-timeout", strconv.FormatInt(d.Milliseconds(), 10))
}
