package agent

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Effect labels for announcing a new master.
const (
	LabelFollow   effect.Label = "agent: have the other replicas follow the promoted one"
	LabelAnnounce effect.Label = "agent: tell the other sentinels of the promotion"
)

// announceTimeout limits how long after its request the agent announces the promotion. By then the chosen
// sentinel has seen it, and no other can have begun its own failover: package evidence requires
// each to have more than this left of down-after.
const announceTimeout = time.Second

// pollPromotion is the poll interval for a replica about to be promoted. Clients are waiting.
const pollPromotion = 5 * time.Millisecond

// pollElection is the poll interval of a sentinel whose master is silent, until firstElection after down-after.
const pollElection, firstElection = 50 * time.Millisecond, 3 * time.Second

// openGroup returns connections to every member of an instance's group.
func openGroup(via redis.Network, g fleet.InstanceGoal, password secret.Password) *announce.Group {
	return announce.Open(via, switchover.Target{
		Servers: g.Servers, Sentinels: g.Sentinels, MasterName: g.Monitor.MasterName, Open: g.Monitor.Open,
	}, password)
}

// announcePromotion announces the promotion to the group. It runs in the background, because another group's
// master may have crashed too. If it stops early, the sentinels complete the failover.
func (a *failoverAttempt) announcePromotion(ctx context.Context) {
	of, ok := a.g.SentinelOn(a.marker.Sentinel)
	if !ok {
		return
	}
	asked := switchover.Asked{Old: a.g.Addr, Of: of, Relay: a.lost != ""}
	a.a.background.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, announceTimeout)
		defer cancel()
		g := openGroup(a.via, a.g, a.password)
		defer g.Close()
		why := a.a.runAnnouncement(ctx, a.a.owner(a.g.ID), g, asked)
		a.a.log.WithField("instance", a.g.ID).Infof("leaving the rest of the failover to the sentinels: %s", why)
	})
}

// announceElection announces the promotion if the local sentinel wins the first election after down-after.
func (w stallWatch) announceElection(ctx context.Context, via redis.Network, password secret.Password) {
	for ctxtime.Sleep(ctx, pollElection) == nil {
		master, err := w.own.Master(ctx, w.g.Monitor.MasterName)
		if err != nil || master.DownFor > firstElection {
			return
		}
		if !master.Has("o_down") || !master.Has("failover_in_progress") || master.FailoverState == "wait_start" {
			continue
		}
		// Each poll would wait for the members on the master's node.
		g, lost := w.g, func(m fleet.Member) bool { return m.Addr.Host == master.Addr.Host && m.Addr != w.g.Addr }
		g.Servers = slices.DeleteFunc(slices.Clone(g.Servers), lost)
		g.Sentinels = slices.DeleteFunc(slices.Clone(g.Sentinels), lost)
		ctx, cancel := context.WithTimeout(ctx, announceTimeout)
		group := openGroup(via, g, password)
		asked := switchover.Asked{Old: master.Addr, Of: fleet.Member{Node: w.a.cfg.Node, Addr: g.Addr}, Relay: true}
		w.a.runAnnouncement(ctx, w.a.owner(g.ID), group, asked)
		group.Close()
		cancel()
		return
	}
}

// runAnnouncement performs announcement steps until none remain or ctx is done, and returns why it stopped.
func (a *agent) runAnnouncement(ctx context.Context, o roles.Owner, g *announce.Group, asked switchover.Asked) string {
	labels := map[switchover.Action]effect.Label{switchover.Follow: LabelFollow, switchover.Announce: LabelAnnounce}
	for done := switchover.Wait; ; {
		servers, sentinels := g.Poll(ctx)
		announcement := g.Decide(ctx, asked, servers, sentinels)
		if announcement.Do == switchover.Over {
			return announcement.Why
		}
		var err error
		if label, due := labels[announcement.Do]; due {
			err = a.effects.Do(ctx, label, o.Guard(roles.SentinelFailover, func(ctx context.Context) error {
				return g.Announce(ctx, asked, announcement)
			}))
		}
		if err != nil {
			announcement.Why = err.Error()
		} else if announcement.Do != done { // progress: continue immediately
			done = announcement.Do
			continue
		}
		rest := pollPreconditions
		if announcement.Soon {
			rest = pollPromotion
		}
		if ctxtime.Sleep(ctx, rest) != nil {
			return announcement.Why
		}
	}
}
