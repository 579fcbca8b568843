package backup

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// maxSamples is how many seconds are remembered while the log cannot be read.
const maxSamples = 300

// sampler asks every server of a group for its role and offset at the start of each second. It keeps running between
// sessions, so the seconds of a switchover are known when the next session reads their writes from a backlog.
type sampler struct {
	wake    chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex
	servers shards.Servers
	addrs   []fleet.Addr
	masters int
	conns   map[fleet.Addr]*redis.Server
	queue   []*sample
}

// startSampler returns a sampler that runs until stop is called. It asks no server before setGroup.
func startSampler(ctx context.Context) (s *sampler, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	s = &sampler{wake: make(chan struct{}, 1), conns: map[fleet.Addr]*redis.Server{}}
	s.running.Go(func() {
		for awaitNextSecond(ctx) == nil {
			s.sampleNow(ctx)
		}
	})
	return s, func() {
		cancel()
		s.running.Wait()
		s.setGroup(&liveGroup{})
	}
}

func awaitNextSecond(ctx context.Context) error {
	second := time.Now().Truncate(time.Second).Add(time.Second)
	// Timers use the monotonic clock, and can fire early by the wall clock.
	for time.Now().Before(second) && time.Until(second) <= time.Second {
		if err := ctxtime.Sleep(ctx, time.Until(second)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// setGroup sets the servers to ask. Connections to those that stay are kept.
func (s *sampler) setGroup(g *liveGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servers, s.masters, s.addrs = g.servers, len(g.shards), slices.Clone(g.servers.Addrs)
	for _, shard := range g.shards {
		for _, server := range append(shard.replicas, shard.master) {
			if !slices.Contains(s.addrs, server.Addr()) {
				s.addrs = append(s.addrs, server.Addr())
			}
		}
	}
	maps.DeleteFunc(s.conns, func(addr fleet.Addr, conn *redis.Server) bool {
		removed := !slices.Contains(s.addrs, addr)
		if removed {
			_ = conn.Close() // it was only queried
		}
		return removed
	})
}

// sampleNow queues a sample and fills it in the background, so an unresponsive server does not delay the next one.
func (s *sampler) sampleNow(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	addrs, masters := s.addrs, s.masters
	if len(addrs) == 0 {
		return
	}
	sm := &sample{asked: time.Now(), done: make(chan struct{})}
	s.queue = append(s.queue[max(0, len(s.queue)+1-maxSamples):], sm)
	s.running.Go(func() {
		defer close(sm.done)
		// The replies are not simultaneous: during a switchover, both the old and the new master can say "replica".
		sm.states = s.queryAll(ctx, addrs)
		if sm.masters() < masters && sm.slack(time.Now()) < MaxSlack {
			sm.states = s.queryAll(ctx, addrs)
		}
	})
	wakeup.Send(s.wake)
}

func (s *sampler) queryAll(ctx context.Context, addrs []fleet.Addr) map[fleet.Addr]serverState {
	states, began := make([]serverState, len(addrs)), time.Now()
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() {
			// A switchover closes the clients' connections, which the first request after it finds out.
			states[i] = s.query(ctx, addr)
			if states[i].err != nil && time.Since(began) < MaxSlack {
				states[i] = s.query(ctx, addr)
			}
		})
	}
	all.Wait()
	byAddr := map[fleet.Addr]serverState{}
	for i, addr := range addrs {
		byAddr[addr] = states[i]
	}
	return byAddr
}

func (s *sampler) query(ctx context.Context, addr fleet.Addr) serverState {
	s.mu.Lock()
	conn, cluster := s.conns[addr], s.servers.Cluster
	if conn == nil {
		conn = s.servers.Network.Server(addr, s.servers.Password)
		s.conns[addr] = conn
	}
	s.mu.Unlock()
	p, err := conn.Point(ctx, 0)
	state := serverState{master: p.Role == fleet.RoleMaster, previousID: p.ReplID2, answered: time.Now(),
		Position: Position{ReplID: p.ReplID, Offset: p.Offset}}
	if err == nil && state.master && cluster {
		// A move that was under way at the INFO still is, or has changed the slots.
		state.Slots, state.moving, err = conn.Owns(ctx, p)
	}
	if err == nil {
		return state
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns[addr] == conn { // the next connection gets the current password and certificate
		delete(s.conns, addr)
		_ = conn.Close()
	}
	return serverState{err: err}
}

// oldest waits for the oldest sample that is not yet discarded.
func (s *sampler) oldest(ctx context.Context) (*sample, error) {
	for {
		var sm *sample
		var done, wake <-chan struct{} = nil, s.wake
		s.mu.Lock()
		if len(s.queue) > 0 {
			sm, done, wake = s.queue[0], s.queue[0].done, nil
		}
		s.mu.Unlock()
		select {
		case <-done:
			return sm, nil
		case <-wake:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (s *sampler) discard(sm *sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = slices.DeleteFunc(s.queue, func(other *sample) bool { return other == sm })
}
