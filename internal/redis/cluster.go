package redis

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

// Cluster asks an instance what it knows of its cluster, and whether it serves (cluster_state).
func (s *Server) Cluster(ctx context.Context) (v nodesconf.View, ok bool, err error) {
	replies, err := s.pipeline(ctx, command("CLUSTER", "NODES"), command("CLUSTER", "INFO"))
	if err != nil {
		return v, false, err
	}
	nodes, err := replies[0].Text()
	if err != nil {
		return v, false, s.fail("CLUSTER NODES", err)
	}
	if v, err = nodesconf.Parse(nodes); err != nil {
		return v, false, fmt.Errorf("CLUSTER NODES on %s: %w", s.addr, err)
	}
	info, _ := replies[1].Text()
	return v, strings.Contains(info, "cluster_state:ok"), nil
}

// Nudge is Pulse for a master in a cluster, where messages go over the bus and move no offset. A WAIT that cannot be
// met sends a request for acknowledgements through the stream; the answer to the next one shows who got it.
func (s *Server) Nudge(ctx context.Context, replicas int, d time.Duration) error {
	first, err := s.Observe(ctx)
	for end := time.Now().Add(d); err == nil; {
		if _, err = s.do(ctx, "WAIT", math.MaxInt32, 1); err != nil || replicas == 0 || time.Now().After(end) {
			break
		}
		var now Info
		if now, err = s.Observe(ctx); err == nil && now.beyond(first.Offset) >= replicas {
			break
		}
	}
	return err
}

// beyond counts the replicas that have acknowledged more than an offset.
func (i *Info) beyond(offset int64) (n int) {
	for _, r := range i.Replicas {
		if r.Offset > offset {
			n++
		}
	}
	return n
}

// Meet has the instance shake hands with another. OK says only that it will try.
func (s *Server) Meet(ctx context.Context, other fleet.Addr) error {
	_, err := s.do(ctx, "CLUSTER", "MEET", other.Host, other.Port)
	return err
}

// ForgetNode takes an instance out of this one's view, where gossip cannot bring it back for a minute.
func (s *Server) ForgetNode(ctx context.Context, id string) error {
	if _, err := s.do(ctx, "CLUSTER", "FORGET", id); err != nil && !strings.Contains(err.Error(), "Unknown node") {
		return err
	}
	return nil
}

// Replicate has a replica, or a master without keys and slots, follow a master.
func (s *Server) Replicate(ctx context.Context, id string) error {
	_, err := s.do(ctx, "CLUSTER", "REPLICATE", id)
	return err
}

// ResetReplica makes a replica an empty master that knows nobody; a master with keys refuses it.
func (s *Server) ResetReplica(ctx context.Context) error {
	if _, err := s.do(ctx, "CLUSTER", "RESET", "SOFT"); err != nil {
		return err
	}
	_, err := s.do(ctx, "FLUSHALL") // the reset leaves the keys in its files
	return err
}

// Promotion is how a replica of a cluster takes over.
type Promotion string

// Planned holds the master's writes until the replica has them all. Forced does without the master.
const (
	Planned Promotion = ""
	Forced  Promotion = "FORCE"
)

// Promote asks a replica to become its shard's master. OK comes before anything has happened (hazard R4).
func (s *Server) Promote(ctx context.Context, how Promotion) error {
	args := command("CLUSTER", "FAILOVER")
	if how != Planned {
		args = append(args, string(how))
	}
	_, err := s.do(ctx, args...)
	return err
}

// TakeOver promotes a replica immediately, without an election. In the same pipeline, so that no client comes between, it
// receives the slots that it did not know to be its master's, and the slots that were migrating, each with the ID of the
// target. It refuses those that have moved by now.
func (s *Server) TakeOver(ctx context.Context, unknown fleet.Slots, migrating map[int]string) error {
	commands := [][]any{command("CLUSTER", "FAILOVER", "TAKEOVER")}
	if len(unknown) > 0 {
		v, _, err := s.Cluster(ctx)
		if err != nil {
			return err
		}
		commands = append(commands, forSlots("SETSLOT", unknown, "NODE", v.Myself)...)
	}
	for _, slot := range slices.Sorted(maps.Keys(migrating)) {
		commands = append(commands, command("CLUSTER", "SETSLOT", slot, "MIGRATING", migrating[slot]))
	}
	replies, err := s.pipeline(ctx, commands...)
	if err != nil {
		return err
	}
	return s.fail("CLUSTER FAILOVER", replies[0].Err())
}

// getHere reads a key that a replica in a cluster has. One of a slot that its shard does not own is not there.
func (s *Server) getHere(ctx context.Context, key string) (any, error) {
	replies, err := s.pipeline(ctx, command("READONLY"), command("GET", key))
	if err != nil {
		return nil, err
	}
	reply, err := replies[1].Result()
	return reply, s.fail("GET", err)
}
