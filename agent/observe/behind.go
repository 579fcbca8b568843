package observe

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
)

// A replica is behind if it has acknowledged nothing for longer than maxSilence, or lags by maxLag bytes.
const (
	maxSilence = 2 * time.Second
	maxLag     = 64 << 10
)

// standing is what one poll shows about a replica.
type standing int

const (
	undecided standing = iota
	keepsUp
	fallsBehind
)

// behindWatch finds the replicas of a cluster that fall behind a running master. A replica's own disk does not show that
// after a power failure, and the engine clears its failure flags when the replica returns.
type behindWatch struct {
	// last holds what the server's process runID has shown about each replica, and since when.
	runID string
	last  map[string]standingSince
}

type standingSince struct {
	standing standing
	since    time.Time
}

// update returns the IDs of the replicas that are behind, given those that were. Without new evidence, a replica keeps
// its standing.
//
// The cluster bus notices two simultaneous failures up to 1.5 node timeouts apart, so what it shows must last for two.
func (w *behindWatch) update(was []string, l *fleet.Layout, v nodesconf.View, in *redis.Info, now time.Time) (ids []string) {
	if w.last == nil || w.runID != in.RunID {
		w.runID, w.last = in.RunID, map[string]standingSince{}
	}
	for _, shard := range l.Shards {
		var master nodesconf.Node
		for _, member := range shard.Members {
			if n, _ := v.Node(member.ID); len(n.Slots) > 0 {
				master = n
			}
		}
		for _, member := range shard.Members {
			s, certain := standingOf(member, master, v, in)
			if w.last[member.ID].standing != s {
				w.last[member.ID] = standingSince{s, now}
			}
			if !certain && now.Sub(w.last[member.ID].since) < 2*l.Cluster.NodeTimeout.Std() {
				s = undecided
			}
			if s == fallsBehind || s == undecided && slices.Contains(was, member.ID) {
				ids = append(ids, member.ID)
			}
		}
	}
	return ids
}

// standingOf judges a member of master's shard. certain is false if the result depends on the cluster bus.
func standingOf(member fleet.ShardMember, master nodesconf.Node, v nodesconf.View, in *redis.Info) (_ standing, certain bool) {
	follows := func(r redis.Replica) bool {
		return r.Addr == member.Addr() && r.State == redis.Online && r.Silence <= maxSilence && r.LagBytes < maxLag
	}
	n, known := v.Node(member.ID)
	switch {
	case member.ID == master.ID, member.ID == v.Myself && in.LinkUp:
		return keepsUp, true
	case master.ID == v.Myself && slices.ContainsFunc(in.Replicas, follows):
		return keepsUp, true
	case master.ID == v.Myself:
		return fallsBehind, true
	case master.ID == "" || master.Failing || !known:
		return undecided, false
	case member.ID == v.Myself || n.Failed:
		return fallsBehind, false
	case n.Failing:
		return undecided, false
	}
	return keepsUp, false // its own agent reports whether it has synced
}
