// Package routing computes a proxy's routes from sentinel and server replies. It performs no I/O.
//
// A proxy may write to a master for Lease after sending queries that a majority of sentinels
// answered with that master. Once a majority names another server, no proxy can renew its lease, so
// all writes to the old master stop within Fence without coordination. A proxy waits that long
// before using the new master, unless the old one reports being a replica or has exited, or all leases
// lapsed before the failover (see lapse.go). In a cluster, each master has its own lease (see confirm.go).
package routing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// Lease is how long a proxy may write to a master after the query that confirmed it.
	Lease = time.Second
	// Fence is how long a proxy waits before it uses a new master: the lease, plus time to discard writes in flight.
	Fence = Lease + 500*time.Millisecond
	// replicasTimeout is how long to wait for a new master to satisfy min-replicas-to-write. It allows for the full sync
	// of a small dataset (hazard S24), and is short because reads wait too.
	replicasTimeout = 3 * time.Second
)

// PollResult holds the fields common to all poll results.
type PollResult struct {
	Addr fleet.Addr
	// SentAt is when the query was sent, or zero if none has completed.
	SentAt time.Time
	// Error is why the query failed. ConnRefused means that nothing listens at Addr, and Locked that all known
	// passwords were rejected.
	Error               string
	ConnRefused, Locked bool
}

func (r PollResult) ok() bool { return r.Error == "" && !r.SentAt.IsZero() }

// Sentinel is a sentinel's latest poll result.
type Sentinel struct {
	PollResult
	Master fleet.Addr
	// Silence is the time since Master last answered this sentinel. It and DownAfter are zero if they cannot be read.
	Silence, DownAfter time.Duration
	// NamedFor is a lower bound of how long this sentinel has named Master.
	NamedFor time.Duration
}

func (s Sentinel) vote() fleet.Addr {
	if !s.ok() {
		return fleet.Addr{}
	}
	return s.Master
}

// Server is a server's latest poll result.
type Server struct {
	PollResult
	Role    fleet.Role
	Loading bool
	// Follows and LinkUp describe a replica. HasReplicas and TooFewReplicas describe a master; the latter is set
	// if it refuses writes for lack of replicas.
	Follows                             fleet.Addr
	LinkUp, HasReplicas, TooFewReplicas bool
	// LinkIdle is the time since a link that is up carried anything. LinkDownFor is negative if it was never up.
	LinkIdle, LinkDownFor time.Duration
	// RefusesReads is set if a replica answers MASTERDOWN, and Standby if it is at a standby site.
	RefusesReads, Standby bool
	// ReplID2 is the replication ID before promotion, valid below SecondOffset.
	ReplID, ReplID2      string
	Offset, SecondOffset int64
	// AllLapseAt is the time of the last answered query, if all proxies registered at this master then let their leases
	// lapse.
	AllLapseAt time.Time
}

func (s Server) isMaster() bool { return s.ok() && s.Role == fleet.RoleMaster }

// Facts is a snapshot of a group's poll results.
type Facts struct {
	Now     time.Time
	Servers []Server
	// Sentinels lists all voters, including unresponsive ones.
	Sentinels []Sentinel
	// DrainedMaster is the master's state polled after this proxy stopped writing to it, or zero.
	DrainedMaster Server
	// Synchronous is set if a replaced master cannot confirm writes, so that no lease on it has to expire first.
	Synchronous bool
	// ServeStale is set if the proxy reads from replicas however long they have been cut off.
	ServeStale bool
	// Witnesses holds the views of a cluster's servers, and NodeTimeout is its node timeout.
	Witnesses   map[fleet.Addr]Witness
	NodeTimeout time.Duration
}

func (f Facts) server(addr fleet.Addr) Server {
	for i := range f.Servers { // slices.IndexFunc would copy each server, which is slow in a large cluster
		if f.Servers[i].Addr == addr {
			return f.Servers[i]
		}
	}
	return Server{PollResult: PollResult{Addr: addr}}
}

// Memory is the state carried between decisions. It is part of a handover, so fields must keep their names.
type Memory struct {
	// Master and ReplID identify the master last routed to. Lineage counts the master changes that
	// may have lost this proxy's writes.
	Master  fleet.Addr
	ReplID  string
	Lineage uint64
	// Named is the majority's latest choice, observed from Since until Seen.
	Named       fleet.Addr
	Since, Seen time.Time
	// Renewed is the time of the last majority that did not doubt Named, and Settled the time from which such a majority
	// renews the lease. Lapsed is the last time at which all leases on Named were known to have expired.
	Renewed, Settled, Lapsed time.Time
	// Former lists earlier masters on which a proxy may hold a lease. Blind means that any server
	// may be one, after a gap in observations, unless the sentinels have named the master for Fence.
	Former []fleet.Addr
	Blind  bool
	// ReplIDs holds the replication IDs of a cluster's masters.
	ReplIDs map[fleet.Addr]string
	// Confirmations has an entry for each master of a cluster that has replicas.
	Confirmations map[fleet.Addr]Confirmation
	// Contacts holds each server's last contact with its group, or zero if that is unknown; see reads.go.
	Contacts map[fleet.Addr]time.Time
}

// Decision is a routing decision.
type Decision struct {
	// Master is the writable server, or zero with the reason in Why. Until is the new lease expiry.
	// The lease is also renewed for a slow master, since writes in flight to it are safe.
	Master fleet.Addr
	Until  time.Time
	Why    string
	// Pending is true if a new master is named but not yet usable.
	Pending bool
	// Locked is true if a required instance rejects all known passwords.
	Locked bool
	// Replicas may serve reads. Silent lists those that may not, because they have lost contact with the group.
	Replicas, Silent []fleet.Addr
}

// Next computes the routes for a group with one master.
func Next(m Memory, f Facts) (Memory, Decision) {
	named, sentAt, d := sentinelMajority(f)
	if d.Why == "" {
		m = m.recordMajority(named, sentAt, f.Now)
		m, sentAt, d.Why = m.renew(f, sentAt)
		d.Pending = true
		if d.Why == "" {
			m, d = decideWrites(m, f, f.server(named), sentAt)
		}
	}
	return decideReads(m, f, named, d)
}

// sentinelMajority returns the master named by a majority of sentinels, and the oldest query time within the
// most recent majority.
func sentinelMajority(f Facts) (master fleet.Addr, sentAt time.Time, d Decision) {
	if len(f.Sentinels) == 0 {
		return soleMaster(f)
	}
	master, votes, answered := fleet.MostNamed(f.Sentinels, Sentinel.vote)
	majority, locked, why := fleet.Majority(len(f.Sentinels)), 0, ""
	if votes >= majority {
		return master, f.majoritySince(master, func(Sentinel) bool { return true }), d
	}
	for _, s := range f.Sentinels {
		if why = cmp.Or(why, s.Error); s.Locked {
			locked++
		}
	}
	d.Why = fmt.Sprintf("%d of %d sentinels are responding, and %d must agree on the master",
		answered, len(f.Sentinels), majority)
	d.Locked = locked > 0 && answered+locked >= majority
	if why != "" {
		d.Why += ": " + why
	}
	return fleet.Addr{}, sentAt, d
}

// soleMaster finds the master of a group without sentinels. Among several it picks the one with
// replicas, since a replaced master can return but has none.
func soleMaster(f Facts) (master fleet.Addr, sentAt time.Time, d Decision) {
	masters := slices.DeleteFunc(slices.Clone(f.Servers), func(s Server) bool { return !s.isMaster() })
	all := len(masters)
	if all > 1 {
		masters = slices.DeleteFunc(masters, func(s Server) bool { return !s.HasReplicas })
	}
	if len(masters) == 1 && !slices.ContainsFunc(f.Servers, func(s Server) bool { return s.SentAt.IsZero() }) {
		return masters[0].Addr, masters[0].SentAt, d
	}
	d.Why = fmt.Sprintf("%d servers claim to be master", all)
	d.Locked = all == 0 && slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Locked })
	return master, sentAt, d
}

// recordMajority records the majority's choice.
func (m Memory) recordMajority(named fleet.Addr, sentAt, now time.Time) Memory {
	gap := sentAt.Sub(m.Seen) > Lease
	if named != m.Named || gap {
		m.Since = now
	}
	if named != m.Named && m.Named != (fleet.Addr{}) && now.Sub(m.Lapsed) >= settleTime {
		m.Former = append(slices.Clone(m.Former), m.Named)
	}
	if named != m.Named && now.Sub(m.Seen) < lapseAfter { // named cannot have been doubted for that long
		m.Renewed = sentAt
	}
	if named != m.Named {
		m.Lapsed = time.Time{}
	}
	m.Named, m.Seen, m.Blind = named, sentAt, m.Blind || gap
	return m
}

// decideWrites decides whether writes may go to s, the named master.
func decideWrites(m Memory, f Facts, s Server, sentAt time.Time) (Memory, Decision) {
	known := s.Addr == m.Master && s.ReplID == m.ReplID // master without interruption
	d := Decision{Pending: s.Addr != m.Master, Locked: s.Locked}
	switch {
	case !s.ok():
		d.Why = fmt.Sprintf("the master is not responding: %s", cmp.Or(s.Error, s.Addr.String()))
	case s.Role != fleet.RoleMaster:
		d.Why = fmt.Sprintf("%s is announced as the master, but reports that it is a replica", s.Addr)
	case s.Loading:
		d.Why = fmt.Sprintf("the master %s is loading its data", s.Addr)
	case !known && !f.Synchronous:
		d.Why, d.Pending = fenceReason(m, f, s), true
	}
	if d.Why != "" {
		if s.Addr == m.Master {
			d.Until = sentAt.Add(Lease)
		}
		return m, d
	}
	old := f.DrainedMaster
	lossless := old.ok() && s.ReplID2 == old.ReplID && old.ReplID == m.ReplID && s.SecondOffset > old.Offset
	if !known && !lossless {
		m.Lineage++
	}
	m.Master, m.ReplID, m.Former, m.Blind = s.Addr, s.ReplID, nil, false
	return m, Decision{Master: s.Addr, Until: sentAt.Add(Lease)}
}

// fenceReason returns why a new master cannot be used yet, or "".
func fenceReason(m Memory, f Facts, master Server) string {
	waited := f.Now.Sub(m.Since)
	others := m.Former
	if m.Blind && f.majoritySince(master.Addr, func(s Sentinel) bool { return s.NamedFor >= Fence }).IsZero() {
		for _, s := range f.Servers {
			others = append(slices.Clip(others), s.Addr)
		}
	}
	for _, addr := range others {
		s := f.server(addr)
		harmless := (s.ConnRefused || s.ok() && s.Role == fleet.RoleReplica) && !s.SentAt.Before(m.Since)
		if addr != master.Addr && !harmless && waited < Fence {
			return fmt.Sprintf("%s is the new master, but another proxy may still write to %s", master.Addr, addr)
		}
	}
	mayConnect := func(s Server) bool { return s.ok() && s.Addr != master.Addr }
	if master.TooFewReplicas && waited < replicasTimeout && slices.ContainsFunc(f.Servers, mayConnect) {
		return fmt.Sprintf("%s is the new master, but still has too few replicas to accept writes", master.Addr)
	}
	return ""
}
