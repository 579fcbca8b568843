// Package routing computes a proxy's routes from sentinel and server replies. It performs no I/O.
//
// A proxy may write to a master for Lease after sending queries that a majority of sentinels
// answered with that master. Once a majority names another server, no proxy can renew its lease, so
// all writes to the old master stop within Fence without coordination. A proxy waits that long
// before using the new master, unless the old one reports being a replica or has exited.
//
// It is not a supported Go API.
package routing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// Lease is how long a reply remains valid.
	Lease = time.Second
	// Fence adds time for in-flight writes to be discarded.
	Fence = Lease + 500*time.Millisecond
	// replicasIn is how long to wait for a new master to satisfy min-replicas-to-write.
	replicasIn = time.Second
)

// Answer holds the fields common to all poll results.
type Answer struct {
	Addr fleet.Addr
	// Asked is when the query was sent, or zero if none has completed.
	Asked time.Time
	// Error is why the query failed. Gone means connection refused, and Locked that all known
	// passwords were rejected.
	Error        string
	Gone, Locked bool
}

func (a Answer) ok() bool { return a.Error == "" && !a.Asked.IsZero() }

// Sentinel is a sentinel's latest poll result.
type Sentinel struct {
	Answer
	Master fleet.Addr
}

// Server is a server's latest poll result.
type Server struct {
	Answer
	Role    fleet.Role
	Loading bool
	// Follows and LinkUp describe a replica. Followed is true if a master has replicas, and Short
	// if too few to accept writes.
	Follows                 fleet.Addr
	LinkUp, Followed, Short bool
	// ReplID2 is the replication ID before promotion, valid below SecondOffset.
	ReplID, ReplID2      string
	Offset, SecondOffset int64
}

func (s Server) master() bool { return s.ok() && s.Role == fleet.RoleMaster }

// Facts is a snapshot of a group's poll results.
type Facts struct {
	Now     time.Time
	Servers []Server
	// Sentinels lists all voters, including unresponsive ones.
	Sentinels []Sentinel
	// Last is the master's state polled after this proxy stopped writing to it, or zero.
	Last Server
}

func (f Facts) server(addr fleet.Addr) Server {
	if i := slices.IndexFunc(f.Servers, func(s Server) bool { return s.Addr == addr }); i >= 0 {
		return f.Servers[i]
	}
	return Server{Answer: Answer{Addr: addr}}
}

// Memory is the state carried between decisions.
type Memory struct {
	// Master and ReplID identify the master last routed to. Lineage counts the master changes that
	// may have lost this proxy's writes.
	Master  fleet.Addr
	ReplID  string
	Lineage uint64
	// Named is the majority's latest choice, observed from Since until Seen.
	Named       fleet.Addr
	Since, Seen time.Time
	// Former lists earlier masters on which a proxy may hold a lease. Blind means that any server
	// may be one, after a gap in observations.
	Former []fleet.Addr
	Blind  bool
	// ReplIDs holds the replication IDs of a cluster's masters.
	ReplIDs map[fleet.Addr]string
}

// Verdict is a routing decision.
type Verdict struct {
	// Master is the writable server, or zero with the reason in Why. Until is the new lease expiry.
	// The lease is also renewed for a slow master, since writes in flight to it are safe.
	Master fleet.Addr
	Until  time.Time
	Why    string
	// Soon is true if a new master is named but not yet usable.
	Soon bool
	// Locked is true if a required instance rejects all known passwords.
	Locked   bool
	Replicas []fleet.Addr
}

// Next computes the routes for a group with one master.
func Next(m Memory, f Facts) (Memory, Verdict) {
	named, asked, v := name(f)
	if v.Why == "" {
		m = m.see(named, asked, f.Now)
		m, v = open(m, f, f.server(named), asked)
	}
	for _, s := range f.Servers {
		// Without a master, keep reading from replicas that have synced before.
		if readable(s) && (s.LinkUp && s.Follows == named || v.Why != "" && s.Offset > 1) {
			v.Replicas = append(v.Replicas, s.Addr)
		}
	}
	return m, v
}

func readable(s Server) bool { return s.ok() && s.Role == fleet.RoleReplica && !s.Loading }

// name returns the master named by a majority of sentinels, and the oldest query time within the
// most recent majority.
func name(f Facts) (master fleet.Addr, asked time.Time, v Verdict) {
	if len(f.Sentinels) == 0 {
		return claim(f)
	}
	most, answered, locked, why := fleet.Majority(len(f.Sentinels)), 0, 0, ""
	votes := map[fleet.Addr][]time.Time{}
	for _, s := range f.Sentinels {
		if s.Locked {
			locked++
		}
		if !s.ok() {
			why = cmp.Or(why, s.Error)
			continue
		}
		if answered, votes[s.Master] = answered+1, append(votes[s.Master], s.Asked); len(votes[s.Master]) == most {
			master = s.Master
		}
	}
	if times := votes[master]; len(times) >= most {
		slices.SortFunc(times, time.Time.Compare)
		return master, times[len(times)-most], v
	}
	v.Why, v.Locked = fmt.Sprintf("%d of %d sentinels are responding, and %d must agree on the master", answered, len(f.Sentinels), most), locked > 0 && answered+locked >= most
	if why != "" {
		v.Why += ": " + why
	}
	return fleet.Addr{}, asked, v
}

// claim finds the master of a group without sentinels. Among several it picks the one with
// replicas, since a replaced master can return but has none.
func claim(f Facts) (master fleet.Addr, asked time.Time, v Verdict) {
	masters := slices.DeleteFunc(slices.Clone(f.Servers), func(s Server) bool { return !s.master() })
	all := len(masters)
	if all > 1 {
		masters = slices.DeleteFunc(masters, func(s Server) bool { return !s.Followed })
	}
	if len(masters) == 1 && !slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Asked.IsZero() }) {
		return masters[0].Addr, masters[0].Asked, v
	}
	v.Why = fmt.Sprintf("%d servers claim to be master", all)
	v.Locked = all == 0 && slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Locked })
	return master, asked, v
}

// see records the majority's choice.
func (m Memory) see(named fleet.Addr, asked, now time.Time) Memory {
	gap := asked.Sub(m.Seen) > Lease
	if named != m.Named || gap {
		m.Since = now
	}
	if named != m.Named && m.Named != (fleet.Addr{}) {
		m.Former = append(slices.Clone(m.Former), m.Named)
	}
	m.Named, m.Seen, m.Blind = named, asked, m.Blind || gap
	return m
}

// open decides whether writes may go to s, the named master.
func open(m Memory, f Facts, s Server, asked time.Time) (Memory, Verdict) {
	known := s.Addr == m.Master && s.ReplID == m.ReplID // master without interruption
	v := Verdict{Soon: s.Addr != m.Master, Locked: s.Locked}
	switch {
	case !s.ok():
		v.Why = fmt.Sprintf("the master is not responding: %s", cmp.Or(s.Error, s.Addr.String()))
	case s.Role != fleet.RoleMaster:
		v.Why = fmt.Sprintf("%s is announced as the master, but reports that it is a replica", s.Addr)
	case s.Loading:
		v.Why = fmt.Sprintf("the master %s is loading its data", s.Addr)
	case !known:
		v.Why, v.Soon = fenced(m, f, s), true
	}
	if v.Why != "" {
		if s.Addr == m.Master {
			v.Until = asked.Add(Lease)
		}
		return m, v
	}
	if whole := f.Last.ok() && s.ReplID2 == f.Last.ReplID && f.Last.ReplID == m.ReplID && s.SecondOffset > f.Last.Offset; !known && !whole {
		m.Lineage++
	}
	m.Master, m.ReplID, m.Former, m.Blind = s.Addr, s.ReplID, nil, false
	return m, Verdict{Master: s.Addr, Until: asked.Add(Lease)}
}

// fenced returns why a new master cannot be used yet, or "".
func fenced(m Memory, f Facts, master Server) string {
	waited := f.Now.Sub(m.Since)
	others := m.Former
	if m.Blind {
		for _, s := range f.Servers {
			others = append(slices.Clip(others), s.Addr)
		}
	}
	for _, addr := range others {
		s := f.server(addr)
		harmless := (s.Gone || s.ok() && s.Role == fleet.RoleReplica) && !s.Asked.Before(m.Since)
		if addr != master.Addr && !harmless && waited < Fence {
			return fmt.Sprintf("%s is the new master, but another proxy may still write to %s", master.Addr, addr)
		}
	}
	if master.Short && waited < replicasIn {
		return fmt.Sprintf("%s is the new master, but still has too few replicas to accept writes", master.Addr)
	}
	return ""
}
