package clusterjobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelMeet is the effect that makes instances exchange their state on the cluster bus.
const LabelMeet effect.Label = "cluster.meet"

// reconnectTimeout bounds the wait for the links of a cluster.
const reconnectTimeout = 10 * time.Second

// reconnect runs TaskReconnect. An instance closes its links to a peer when it learns that the peer announces other
// ports. It learns that from the next PING, which gossip can postpone for many seconds, or from a handshake.
func (r *Runner) reconnect(ctx context.Context) error {
	ids := slices.Sorted(maps.Keys(r.Views(ctx)))
	for _, id := range ids {
		if err := r.meet(ctx, id, ids); err != nil {
			return err
		}
	}
	var why string
	if !pollUntil(ctx, reconnectTimeout, func() bool { why = r.linkDown(ctx, ids); return why == "" }) {
		return errors.New(why)
	}
	return nil
}

// meet starts a handshake from one instance to each of its peers, which also sends them its role and slots.
func (r *Runner) meet(ctx context.Context, id string, peers []string) error {
	return r.Effects.Do(ctx, LabelMeet, func(ctx context.Context) error {
		for _, member := range r.Layout.Members() {
			if member.ID == id || !slices.Contains(peers, member.ID) {
				continue
			}
			if err := r.servers[id].Meet(ctx, member.Addr()); err != nil {
				return err
			}
		}
		return nil
	})
}

// linkDown names a bus or replication link between the instances that is not established; empty if all are.
func (r *Runner) linkDown(ctx context.Context, ids []string) string {
	views := r.Views(ctx)
	for _, id := range ids {
		member, _, _ := r.Layout.Member(id)
		v, answers := views[id]
		if !answers {
			return member.Name() + " is not responding"
		}
		pending := func(n nodesconf.Node) bool { return n.Handshake || !n.Reached && slices.Contains(ids, n.ID) }
		if at := slices.IndexFunc(v.Nodes, pending); at >= 0 {
			return fmt.Sprintf("%s has no bus link to %s", member.Name(), v.Nodes[at].Addr)
		}
	}
	unlinked := len(ids) - sum(r.countEach(ctx, ids, func(ctx context.Context, s *redis.Server) (int, error) {
		if in, err := s.Observe(ctx); err != nil || in.Master.Port != 0 && !in.LinkUp {
			return 0, err
		}
		return 1, nil
	}))
	if unlinked > 0 {
		return fmt.Sprintf("the replication link is down on %d of the replicas", unlinked)
	}
	return ""
}
