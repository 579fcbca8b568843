package routing

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// A partitioned cluster master accepts writes until its node timeout, and they are lost when a replica replaces it.
// That takes a replica and the votes of most masters. A proxy therefore writes to a master only for Lease after most
// masters, or all of its replicas, have confirmed it. The replicas of other shards do not count, because they do not
// vote.
//
// If only the proxy is cut off from the others, nothing confirms a healthy master. A partitioned master reports the
// cluster as down within two node timeouts, so one that still serves after that is used again.

// maxWitnessGap exceeds the poll interval of an idle proxy.
const maxWitnessGap = 3 * time.Second

// Witness is one server's view of the masters of its cluster.
type Witness struct {
	// SentAt is when the last query was sent that showed the view to be current.
	SentAt time.Time
	// Serves is false if the server reports the cluster as down.
	Serves bool
	// owners lists the masters with slots. trusts has their IDs, with false for those that are suspected of failure.
	owners []nodesconf.Node
	trusts map[string]bool
}

// NewWitness returns the witness for a server's view.
func NewWitness(v nodesconf.View, serves bool, sentAt time.Time) Witness {
	w := Witness{SentAt: sentAt, Serves: serves, trusts: map[string]bool{}}
	for _, n := range v.Nodes {
		if !n.Replica && len(n.Slots) > 0 {
			w.owners, w.trusts[n.ID] = append(w.owners, n), !n.Failing
		}
	}
	return w
}

// confirms reports whether the server neither suspects a master nor knows its successor. A view from before a failover
// therefore confirms the new master, which can be used immediately.
func (w Witness) confirms(master *nodesconf.Node) bool {
	if trusted, owns := w.trusts[master.ID]; owns {
		return trusted
	}
	for _, other := range w.owners {
		if other.Epoch > master.Epoch && len(master.Slots) > 0 && other.Slots.Has(master.Slots[0].First) {
			return false
		}
	}
	return true
}

// Confirmation is what a proxy remembers of a cluster master. It is part of a handover, so fields must keep their
// names.
type Confirmation struct {
	// At is the time of the last confirmation, and Seen that of the master's own last answer.
	At, Seen time.Time
	// MissingSince is the first of the master's answers that came Lease or more after At, or zero.
	MissingSince time.Time
}

// Leases says which masters of a cluster may be written to.
type Leases struct {
	// Until is when the lease on each master expires. A master without replicas needs none.
	Until map[fleet.Addr]time.Time
	// Held lists the masters that respond, but whose writes have been held for Lease or longer.
	Held []fleet.Addr
	// Quorum is a majority of the masters. Polling them is normally enough to renew all leases.
	Quorum []fleet.Addr
}

// ClusterLeases computes the write leases for the nodes of the latest Map.
func ClusterLeases(m Memory, f Facts, nodes []nodesconf.Node) (Memory, Leases) {
	var voters []voter
	replicas := map[string][]fleet.Addr{}
	for _, n := range nodes {
		if n.Replica {
			replicas[n.Follows] = append(replicas[n.Follows], n.Addr)
		} else if len(n.Slots) > 0 {
			voters = append(voters, voter{n.Addr, f.Witnesses[n.Addr]})
		}
	}
	if len(voters) == 0 {
		return m, Leases{}
	}
	slices.SortStableFunc(voters, func(a, b voter) int { return b.SentAt.Compare(a.SentAt) })
	out := Leases{Until: map[fleet.Addr]time.Time{}}
	for _, v := range voters[:fleet.Majority(len(voters))] {
		out.Quorum = append(out.Quorum, v.addr)
	}
	before := m.Confirmations
	m.Confirmations = map[fleet.Addr]Confirmation{}
	for _, n := range nodes {
		if n.Replica || len(replicas[n.ID]) == 0 {
			continue
		}
		c, own := before[n.Addr], f.Witnesses[n.Addr]
		c.At = latest(c.At, confirmedByVoters(&n, voters), f.confirmedByAll(&n, replicas[n.ID]))
		c = c.observe(own.SentAt, f.NodeTimeout)
		from := c.At
		switch missing := c.Seen.Sub(c.MissingSince); {
		case c.MissingSince.IsZero():
		case own.Serves && missing >= 2*f.NodeTimeout:
			from = latest(from, own.SentAt)
		case missing >= Lease && f.server(n.Addr).ok():
			out.Held = append(out.Held, n.Addr)
		}
		m.Confirmations[n.Addr], out.Until[n.Addr] = c, from.Add(Lease)
	}
	return m, out
}

// observe records an answer of the master. After a long gap the wait starts again, because a master that was frozen
// has not had the time to notice a partition.
func (c Confirmation) observe(sentAt time.Time, nodeTimeout time.Duration) Confirmation {
	sentAt = latest(sentAt, c.Seen)
	switch {
	case sentAt.Sub(c.At) < Lease:
		c.MissingSince = time.Time{}
	case c.MissingSince.IsZero(), sentAt.Sub(c.Seen) > max(nodeTimeout, maxWitnessGap):
		c.MissingSince = sentAt
	}
	c.Seen = sentAt
	return c
}

// voter is a master with slots.
type voter struct {
	addr fleet.Addr
	Witness
}

// confirmedByVoters returns the oldest query time in the most recent majority that confirms a master, or zero. voters
// is sorted from the most recent answer. As in Redis, the master counts toward its own majority.
func confirmedByVoters(master *nodesconf.Node, voters []voter) time.Time {
	needed := fleet.Majority(len(voters))
	if len(master.Slots) > 0 {
		needed--
	}
	if needed == 0 {
		return voters[0].SentAt
	}
	for _, v := range voters {
		if v.addr != master.Addr && v.confirms(master) {
			if needed--; needed == 0 {
				return v.SentAt
			}
		}
	}
	return time.Time{}
}

// confirmedByAll returns the oldest query time of the servers if they all confirm a master, or zero.
func (f Facts) confirmedByAll(master *nodesconf.Node, servers []fleet.Addr) time.Time {
	var times []time.Time
	for _, addr := range servers {
		if !f.Witnesses[addr].confirms(master) {
			return time.Time{}
		}
		times = append(times, f.Witnesses[addr].SentAt)
	}
	return slices.MinFunc(times, time.Time.Compare)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
