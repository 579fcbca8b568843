package announce

import (
	"context"
	"errors"
	"sync"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
)

// Decide reads the vote of the sentinel that received the failover request and returns the
// announcement for the polled state.
func (g *Group) Decide(ctx context.Context, a switchover.Asked, servers []switchover.Server, sentinels []switchover.Sentinel) switchover.Announcement {
	ctx, cancel := context.WithTimeout(ctx, PollTimeout)
	defer cancel()
	var vote switchover.Vote
	for i, s := range sentinels {
		if s.Addr == a.Of.Addr && s.Error == "" { // skip an unresponsive sentinel
			vote.ID, vote.Epoch, _ = g.sentinels[i].Vote(ctx, a.Old) // on error the vote is empty and nothing is announced
		}
	}
	return switchover.NextAnnouncement(a, vote, servers, sentinels)
}

// Demote makes old a replica of master and, like Sentinel, disconnects its clients so that they
// rediscover the master. It also lifts any write pause, which would block replication and is
// unnecessary on a replica.
func (g *Group) Demote(ctx context.Context, old, master fleet.Addr) error {
	server := g.Server(old)
	if err := server.ReplicaOf(ctx, master); err != nil {
		return err
	}
	return errors.Join(server.EndClients(ctx), server.Unpause(ctx))
}

// Announce tells the members in announcement.To of the promoted server. Replicas follow it, without a full sync because
// none is ahead of it. Sentinels get the hello that the failover leader, or announcement.From, will send shortly.
func (g *Group) Announce(ctx context.Context, a switchover.Asked, announcement switchover.Announcement) error {
	if master := announcement.Master.Addr; announcement.Do == switchover.Follow {
		return toEach(announcement.To, func(m fleet.Member) error { return g.Server(m.Addr).ReplicaOf(ctx, master) })
	}
	hello := redis.Hello{Addr: a.Of.Addr, MyID: announcement.ID, CurrentEpoch: announcement.Epoch, MasterName: g.target.MasterName, Master: announcement.Master.Addr, ConfigEpoch: announcement.Epoch}
	if announcement.From.ID != "" {
		hello.Addr, hello.MyID = announcement.From.Addr, announcement.From.ID
	}
	return toEach(announcement.To, func(m fleet.Member) error { return g.via.SendHello(ctx, m.Addr, g.sentinelPassword, hello) })
}

// toEach calls do concurrently, so that an unresponsive member delays no other.
func toEach(to []fleet.Member, do func(fleet.Member) error) error {
	errs := make([]error, len(to))
	var all sync.WaitGroup
	for i, m := range to {
		all.Go(func() { errs[i] = do(m) })
	}
	all.Wait()
	return errors.Join(errs...)
}
