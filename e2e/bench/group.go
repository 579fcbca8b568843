package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// masterName is the same on both sides.
const masterName = "main"

// group holds clients for a running Sentinel group.
type group struct {
	// master is the Sentinel master name.
	master    string
	servers   []*redis.Server
	sentinels []*redis.SentinelClient
}

// dialGroup creates clients for nodes 1 to n.
func dialGroup(n int, password string, host func(node int) string) *group {
	return dialPorts(masterName, n, password, host, 0)
}

// dialPorts is like dialGroup, but adds above to the default ports.
func dialPorts(master string, n int, password string, host func(node int) string, above int) *group {
	g := &group{master: master}
	for node := 1; node <= n; node++ {
		g.servers = append(g.servers, redis.Dial(fleet.Addr{Host: host(node), Port: fleet.DefaultPort + above}, password))
		g.sentinels = append(g.sentinels,
			redis.DialSentinel(fleet.Addr{Host: host(node), Port: fleet.DefaultSentinelPort + above}, password))
	}
	return g
}

func (g *group) close() {
	for i := range g.servers {
		_ = g.servers[i].Close()
		_ = g.sentinels[i].Close()
	}
}

// awaitHealthy waits until the group is healthy and returns the master's node.
func (g *group) awaitHealthy(ctx context.Context) (master int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	err = poll(ctx, 100*time.Millisecond, "the group is healthy", func() error {
		master, err = g.checkHealth(ctx)
		return err
	})
	return master, err
}

// checkHealth returns the master's node if there is one master, all replicas are in sync, and every
// sentinel reaches all instances and could promote a replica. One promotable replica is enough,
// because a restarted replica waits up to 10 s for the next INFO.
func (g *group) checkHealth(ctx context.Context) (master int, err error) {
	for i, s := range g.servers {
		role, err := s.Role(ctx)
		switch {
		case err != nil:
			return 0, err
		case role.Role == fleet.RoleMaster && master != 0:
			return 0, fmt.Errorf("nodes %d and %d are masters", master, i+1)
		case role.Role == fleet.RoleMaster:
			master = i + 1
		case role.LinkState != "connected":
			return 0, fmt.Errorf("node %d: link %s", i+1, role.LinkState)
		}
	}
	if master == 0 {
		return 0, fmt.Errorf("no master")
	}
	for i := range g.sentinels {
		if err := g.seenBy(ctx, i, g.servers[master-1].Addr()); err != nil {
			return 0, fmt.Errorf("sentinel of node %d: %w", i+1, err)
		}
	}
	return master, nil
}

func (g *group) seenBy(ctx context.Context, i int, master fleet.Addr) error {
	view, err := g.sentinels[i].Observe(ctx, g.master, true)
	if err != nil {
		return err
	}
	r := view.Report
	others := len(g.servers) - 1
	switch {
	case r.Master != master:
		return fmt.Errorf("it reports %s as master, expected %s", r.Master, master)
	case view.Master.FailoverState != "" && view.Master.FailoverState != "none":
		return fmt.Errorf("failover: %s", view.Master.FailoverState)
	case len(r.Replicas) != others, len(r.Peers) != others:
		return fmt.Errorf("%d replicas and %d peers of %d", len(r.Replicas), len(r.Peers), others)
	case r.CKQuorum != "":
		return fmt.Errorf("%s", r.CKQuorum)
	case r.Tilt:
		return fmt.Errorf("TILT")
	}
	promotable := 0
	for _, replica := range r.Replicas {
		if !replica.Reached || strings.Contains(replica.Flags, "down") || strings.Contains(replica.Flags, "disconnected") {
			return fmt.Errorf("replica %s is unreachable: %s", replica.Addr, replica.Flags)
		}
		if replica.Promotable {
			promotable++
		}
	}
	if promotable == 0 {
		return fmt.Errorf("no replica can be promoted")
	}
	for _, peer := range r.Peers {
		if !peer.Reached {
			return fmt.Errorf("peer %s is unreachable: %s", peer.Addr, peer.Flags)
		}
	}
	return nil
}

// freshPing waits until another node's sentinel has just had a PING reply from the master.
// Down-after counts from the last reply, so a kill at a random time would add up to a second of
// noise.
func (g *group) freshPing(ctx context.Context, master int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	sentinel := g.sentinels[master%len(g.sentinels)] // of the node after the master's
	return poll(ctx, 5*time.Millisecond, "the master answers a PING", func() error {
		seen, err := sentinel.Master(ctx, g.master)
		if err != nil {
			return err
		}
		if seen.PingPending > 0 || seen.LastAnswer > 30*time.Millisecond {
			return fmt.Errorf("last reply %s ago", seen.LastAnswer)
		}
		return nil
	})
}

// downAfter returns a sentinel's live down-after setting.
func (g *group) downAfter(ctx context.Context) (time.Duration, error) {
	seen, err := g.sentinels[0].Master(ctx, g.master)
	return seen.DownAfter, err
}

// firstWrite tries each server except dead every 10 ms and returns the time from began until one
// accepts a write.
func (g *group) firstWrite(ctx context.Context, dead int, began time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	err := poll(ctx, 10*time.Millisecond, "a new master accepts a write", func() error {
		var last error
		for i, s := range g.servers {
			if i+1 == dead {
				continue
			}
			if last = s.Set(ctx, "bench:failover", "x"); last == nil {
				return nil
			}
		}
		return last
	})
	return time.Since(began), err
}
