package redis

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// Cluster returns the server's view of its cluster, and whether cluster_state is ok.
func (s *Server) Cluster(ctx context.Context) (v nodesconf.View, ok bool, err error) {
	replies, err := s.pipeline(ctx, command("CLUSTER", "NODES"), command("CLUSTER", "INFO"))
	if err != nil {
		return v, false, err
	}
	nodes, err := replies[0].Text()
	if err != nil {
		return v, false, s.wrapError("CLUSTER NODES", err)
	}
	if v, err = nodesconf.Parse(nodes); err != nil {
		return v, false, fmt.Errorf("CLUSTER NODES on %s: %w", s.addr, err)
	}
	info, _ := replies[1].Text()
	return v, strings.Contains(info, "cluster_state:ok"), nil
}

// Nudge is Pulse for a cluster master, whose messages use the bus and do not advance the offset. An
// unsatisfiable WAIT writes an ACK request to the stream, and the next one shows which replicas
// received it.
func (s *Server) Nudge(ctx context.Context, replicas int, d time.Duration) error {
	first, err := s.Observe(ctx)
	for end := time.Now().Add(d); err == nil; {
		if _, err = s.do(ctx, "WAIT", math.MaxInt32, 1); err != nil || replicas == 0 || time.Now().After(end) {
			break
		}
		var now Info
		if now, err = s.Observe(ctx); err == nil && now.replicasBeyond(first.Offset) >= replicas {
			break
		}
	}
	return err
}

// replicasBeyond counts the replicas that have acknowledged more than an offset.
func (i *Info) replicasBeyond(offset int64) (n int) {
	for _, r := range i.Replicas {
		if r.Offset > offset {
			n++
		}
	}
	return n
}

// Meet sends CLUSTER MEET. The handshake itself is asynchronous.
func (s *Server) Meet(ctx context.Context, other fleet.Addr) error {
	_, err := s.do(ctx, "CLUSTER", "MEET", other.Host, other.Port)
	return err
}

// ForgetNode sends CLUSTER FORGET, which bans the node from gossip for a minute.
func (s *Server) ForgetNode(ctx context.Context, id string) error {
	if _, err := s.do(ctx, "CLUSTER", "FORGET", id); err != nil && !strings.Contains(err.Error(), "Unknown node") {
		return err
	}
	return nil
}

// Replicate makes a replica, or a master without keys and slots, replicate from id.
func (s *Server) Replicate(ctx context.Context, id string) error {
	_, err := s.do(ctx, "CLUSTER", "REPLICATE", id)
	return err
}

// ForceFullSync advances a master's offset beyond its successor's history, so that it cannot become a replica by a
// partial sync. Before Redis 7.2, a master that loses slots deletes their keys without advancing the offset
// (hazard R10). It does nothing on a replica.
func (s *Server) ForceFullSync(ctx context.Context) error {
	role, err := s.Role(ctx)
	if err != nil || role.Role != fleet.RoleMaster {
		return err
	}
	return s.Nudge(ctx, 0, 0)
}

// ResetReplica turns a replica into an empty, isolated master. It fails on a master with keys.
func (s *Server) ResetReplica(ctx context.Context) error {
	if _, err := s.do(ctx, "CLUSTER", "RESET", "SOFT"); err != nil {
		return err
	}
	_, err := s.do(ctx, "FLUSHALL") // the reset leaves the keys in its files
	return err
}

// getFromReplica reads a key from a cluster replica. The key's slot must belong to its shard.
func (s *Server) getFromReplica(ctx context.Context, key string) (any, error) {
	replies, err := s.pipeline(ctx, command("READONLY"), command("GET", key))
	if err != nil {
		return nil, err
	}
	reply, err := replies[1].Result()
	return reply, s.wrapError("GET", err)
}
