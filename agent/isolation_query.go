package agent

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
)

// busyReplicaAfter is how long a replica of a synchronous group may take before its node is checked instead.
const busyReplicaAfter = 400 * time.Millisecond

// confirmer queries one member of the electorate for its master, one query at a time.
type confirmer struct {
	fleet.Member
	server   reconnecting[*redis.Server]
	sentinel reconnecting[*redis.SentinelClient]
}

// close closes the connections. c may be nil.
func (c *confirmer) close() {
	if c != nil {
		c.server.close()
		c.sentinel.close()
	}
}

func (c *confirmer) ask(ctx context.Context, to *groupAccess, network redis.Dialer) (evidence.Answer, error) {
	switch isServer := fleet.NodeAt(to.g.Servers, c.Addr) != ""; {
	case !isServer:
		return c.askSentinel(ctx, to, c.Addr)
	case to.g.Synchronous > 0:
		return c.askMember(ctx, to, network)
	}
	role, err := c.role(ctx, to)
	return follows(to, role), err
}

func (c *confirmer) role(ctx context.Context, to *groupAccess) (redis.Role, error) {
	return c.server.get(to, func() *redis.Server { return to.via.Server(c.Addr, to.password.Reveal()) }).Role(ctx)
}

func follows(to *groupAccess, replica redis.Role) evidence.Answer {
	if fleet.Unalias(to.g.Servers, replica.Master) == to.g.Addr {
		return evidence.Confirms
	}
	return evidence.Denies
}

// askSentinel goes by the address that the sentinel gives to clients. A sentinel that has promoted this master names
// it there, while its entry keeps the old master until the replicas have synced. Flags for being down do not count,
// because a paused master always gets them.
func (c *confirmer) askSentinel(ctx context.Context, to *groupAccess, addr fleet.Addr) (evidence.Answer, error) {
	sentinel := c.sentinel.get(to, func() *redis.SentinelClient { return to.sentinel(addr) })
	named, entry, err := sentinel.MasterAndEntry(ctx, to.g.Monitor.MasterName)
	switch {
	case err != nil || named != to.g.Addr:
		return evidence.Denies, err
	case entry.Addr == named && entry.Has("failover_in_progress") && to.g.Synchronous == 0:
		return evidence.Wavers, nil
	}
	return evidence.Confirms, nil
}

// askMember queries a replica of a synchronous group. While it restarts or is blocked, the sentinel on its node answers
// for it, because a successor would announce itself there.
func (c *confirmer) askMember(ctx context.Context, to *groupAccess, network redis.Dialer) (evidence.Answer, error) {
	sentinel, hasSentinel := to.g.SentinelOn(c.Node)
	if !hasSentinel {
		role, err := c.role(ctx, to)
		return follows(to, role), err
	}
	soon, cancel := context.WithTimeout(ctx, busyReplicaAfter)
	defer cancel()
	role, err := c.role(soon, to)
	if detached := role.Master == site.Nowhere(); err == nil && !detached {
		return follows(to, role), nil
	}
	if err != nil && !kernelResponds(ctx, network, c.Addr) {
		return evidence.Denies, err
	}
	return c.askSentinel(ctx, to, sentinel.Addr)
}

// kernelResponds reports whether a connection to addr is accepted or refused.
func kernelResponds(ctx context.Context, network redis.Dialer, addr fleet.Addr) bool {
	conn, err := network.DialContext(ctx, "tcp", addr.String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}
