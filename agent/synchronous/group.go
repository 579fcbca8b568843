package synchronous

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// peerWait is how long a poll waits for the other servers. A later reply counts for the next poll.
	peerWait = 25 * time.Millisecond
	// announceInterval is how often a master checks that each sentinel names it.
	announceInterval = 500 * time.Millisecond
)

// group holds the connections to a group's servers and sentinels. An unresponsive one delays no other.
type group struct {
	access string
	in     *Input
	node   string
	work   *sync.WaitGroup
	stop   context.CancelFunc
	// own and admin are the local server. admin is logged in as the default user.
	own, admin *redis.Server
	peers      []*peer
	// last is the local server's last reply.
	last atomic.Pointer[insync.Server]
	// dead is the run ID of the local master while it is exiting or hung. A change wakes the announcers.
	dead atomic.Pointer[string]
	// leads is set while the local server is to be announced. A change wakes the announcers.
	leads      atomic.Bool
	announcers []chan struct{}
	disks      diskWatch
}

type peer struct {
	fleet.Member
	client *redis.Patient
	last   atomic.Pointer[insync.Server]
	// final is a reply after which the server is known to have crashed or hung.
	final atomic.Pointer[insync.Server]
	// busy is set while a query is open, and failed if the last one had no reply.
	busy, failed atomic.Bool
}

// reconnect returns g, which may be nil, or a replacement if the group's members or credentials have changed.
func (g *group) reconnect(ctx context.Context, m *Member, in *Input, work *sync.WaitGroup) *group {
	if g != nil && g.in == in {
		return g
	}
	goal, password := &in.Goal, in.Password.Reveal()
	access := fmt.Sprint(goal.Servers, goal.Sentinels, goal.TLS, goal.SecretVersion, *goal.Monitor, in.Via.As, in.Via.Admin, password)
	if g != nil && g.access == access {
		g.in = in
		return g
	}
	g.close()
	ctx, stop := context.WithCancel(ctx)
	asDefault := in.Via
	asDefault.As = ""
	g = &group{access: access, in: in, node: m.Node, work: work, stop: stop,
		own: in.Via.Server(goal.Addr, password), admin: asDefault.Server(goal.Addr, password)}
	for _, server := range goal.Servers {
		if server.Node != m.Node {
			p := &peer{Member: server, client: in.Via.Patient(server.Addr, password)}
			p.last.Store(&insync.Server{Node: server.Node, Addr: server.Addr, AskedAt: time.Now()})
			g.peers = append(g.peers, p)
		}
	}
	g.disks.stalled = make(chan struct{}, 1)
	work.Go(func() { g.disks.run(ctx, m, in, asDefault) })
	for _, sentinel := range goal.Sentinels {
		wake := make(chan struct{}, 1)
		g.announcers = append(g.announcers, wake)
		work.Go(func() { g.keepAnnounced(ctx, m, in, sentinel, wake) })
	}
	work.Go(func() { g.watchProcess(ctx, m) })
	return g
}

func (g *group) close() {
	if g == nil {
		return
	}
	g.stop()
	_, _ = g.own.Close(), g.admin.Close()
	for _, p := range g.peers {
		_ = p.client.Close()
	}
}

// poll queries the local server and then the others, so that a replica that keeps up is not seen behind its master.
func (g *group) poll(ctx context.Context) (self insync.Server, peers []insync.Server, running bool) {
	servers := g.in.Goal.Servers
	self, err := query(ctx, g.own.InSync, fleet.Member{Node: g.node, Addr: g.in.Goal.Addr}, servers)
	if reply := self; err == nil {
		g.last.Store(&reply)
	}
	g.disks.noteReply(self)
	var replies []chan struct{}
	for _, p := range g.peers {
		if p.busy.Swap(true) {
			continue
		}
		done := make(chan struct{})
		if !p.failed.Load() {
			replies = append(replies, done)
		}
		g.work.Go(func() {
			defer close(done)
			s, err := query(ctx, p.client.InSync, p.Member, servers)
			if err == nil || s.Exited {
				p.last.Store(&s)
			}
			if s.Master {
				g.disks.noteReply(s)
			}
			p.failed.Store(err != nil)
			p.busy.Store(false)
		})
	}
	waiting, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	for _, done := range replies {
		select {
		case <-done:
		case <-waiting.Done():
		}
	}
	for _, p := range g.peers {
		last := p.last.Load()
		s := *last
		s.Reachable = p.client.Reachable() && last != p.final.Load()
		peers = append(peers, s)
	}
	return self, peers, err == nil
}

func query(
	ctx context.Context, read func(context.Context) (insync.Server, error), m fleet.Member, servers []fleet.Member,
) (insync.Server, error) {
	askedAt := time.Now()
	s, err := read(ctx)
	s.Node, s.Addr, s.AskedAt, s.Exited = m.Node, m.Addr, askedAt, errors.Is(err, syscall.ECONNREFUSED)
	s.Follows = fleet.Unalias(servers, s.Follows)
	return s, err
}

// announce starts or stops announcing the local server as master.
func (g *group) announce(leads bool) {
	if g.leads.Swap(leads) != leads {
		g.wakeAnnouncers()
	}
}

func (g *group) wakeAnnouncers() {
	for _, wake := range g.announcers {
		wakeup.Send(wake)
	}
}

// keepAnnounced makes a sentinel name the local server while it leads, with a hello in the name of another sentinel. A late
// hello can only misdirect clients until the real master's next check.
func (g *group) keepAnnounced(ctx context.Context, m *Member, in *Input, sentinel fleet.Member, wake <-chan struct{}) {
	goal := &in.Goal
	client := in.Via.Sentinel(sentinel.Addr, goal.SentinelPassword(in.Password.Reveal()))
	defer func() { _ = client.Close() }()
	sender := goal.Sentinels[(slices.Index(goal.Sentinels, sentinel)+1)%len(goal.Sentinels)]
	noted := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-time.After(announceInterval):
		}
		noted = g.reportDeath(ctx, client, noted)
		g.learnOfDeath(ctx, client)
		if !g.leads.Load() {
			continue
		}
		entry, err := client.Master(ctx, goal.Monitor.MasterName)
		if err != nil || !g.leads.Load() {
			continue
		}
		if entry.Addr == goal.Addr {
			m.endFailoverAttempt(ctx, client, goal.Monitor, entry)
			continue
		}
		hello := redis.Hello{Addr: sender.Addr, MyID: sender.ID, MasterName: goal.Monitor.MasterName, Master: goal.Addr,
			CurrentEpoch: entry.ConfigEpoch + 1, ConfigEpoch: entry.ConfigEpoch + 1}
		_ = m.Effects.Do(ctx, LabelAnnounce, func(ctx context.Context) error { return client.Hello(ctx, hello) }) // the next check repeats it
	}
}

// endFailoverAttempt briefly lowers the failover-timeout of a sentinel that tried to replace the master while it was busy.
// It would wait that long for a promotion that cannot come, and no switchover starts meanwhile.
func (m *Member) endFailoverAttempt(ctx context.Context, client *redis.SentinelClient, monitor *fleet.Monitor, entry redis.Instance) {
	waits, lowered := entry.Has("failover_in_progress") && !entry.Down(), entry.FailoverTimeout == switchover.RetryTimeout
	if waits == lowered {
		return
	}
	timeout := monitor.FailoverTimeout.Std()
	if waits {
		timeout = switchover.RetryTimeout
	}
	_ = m.Effects.Do(ctx, LabelAnnounce, func(ctx context.Context) error { // the next check repeats it
		return client.SetOption(ctx, monitor.MasterName, "failover-timeout", strconv.FormatInt(timeout.Milliseconds(), 10))
	})
}
