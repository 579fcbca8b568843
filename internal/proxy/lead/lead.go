// Package lead decides which servers a proxy leads to, by what sentinels and servers have answered. It is pure.
//
// A proxy has a lease on a master: it may write there until Lease after it asked the sentinels of which most name
// that master. Once most name another one, no proxy gets a new lease on the old one. So a proxy that sees this
// knows that no other writes there after Fence, without speaking to any. It waits that long before it opens
// the new master, unless the old one says that it is a replica, or its process has ended.
package lead

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// Lease is for how long an answer counts.
	Lease = time.Second
	// Fence leaves time beyond that for what is on its way to be dropped.
	Fence = Lease + 500*time.Millisecond
	// replicasIn is how long a new master may take until it has the replicas without which it refuses writes.
	replicasIn = time.Second
)

// Answer is what all instances have in common.
type Answer struct {
	Addr fleet.Addr
	// Asked is when the question was sent; zero where none has ended yet.
	Asked time.Time
	// Error is why there is no answer. Gone: nobody listens there. Locked: it takes no password that the proxy knows.
	Error        string
	Gone, Locked bool
}

func (a Answer) ok() bool { return a.Error == "" && !a.Asked.IsZero() }

// Sentinel is the last answer of one.
type Sentinel struct {
	Answer
	Master fleet.Addr
}

// Server is the last answer of one.
type Server struct {
	Answer
	Role    fleet.Role
	Loading bool
	// Follows and LinkUp are a replica's. Followed: a master has replicas. Short: too few to take writes.
	Follows                 fleet.Addr
	LinkUp, Followed, Short bool
	// ReplID2 is the lineage before its promotion, which ended below SecondOffset.
	ReplID, ReplID2      string
	Offset, SecondOffset int64
}

func (s Server) master() bool { return s.ok() && s.Role == fleet.RoleMaster }

// Facts are what a proxy knows of a group at one time.
type Facts struct {
	Now     time.Time
	Servers []Server
	// Sentinels are all that vote, also those that do not answer.
	Sentinels []Sentinel
	// Last is the master as it answered after this proxy had stopped to write there; zero where it has not stopped.
	Last Server
}

func (f Facts) server(addr fleet.Addr) Server {
	if i := slices.IndexFunc(f.Servers, func(s Server) bool { return s.Addr == addr }); i >= 0 {
		return f.Servers[i]
	}
	return Server{Answer: Answer{Addr: addr}}
}

// Memory is what one decision leaves to the next.
type Memory struct {
	// Master is the one that was opened last, with its ReplID then. Lineage counts the masters that may lack some of
	// what this proxy has written before them.
	Master  fleet.Addr
	ReplID  string
	Lineage uint64
	// Named is whom most named last, from Since until Seen.
	Named       fleet.Addr
	Since, Seen time.Time
	// Former are the others that proxies may have a lease on. Blind: any may be, since this one has not seen all.
	Former []fleet.Addr
	Blind  bool
	// ReplIDs are those of a cluster's masters.
	ReplIDs map[fleet.Addr]string
}

// Verdict is where a proxy leads to.
type Verdict struct {
	// Master may be written to; where it is zero, Why says why. Until is the end of a new lease, which a master that is
	// slow to answer gets too: what is on its way there is no danger.
	Master fleet.Addr
	Until  time.Time
	Why    string
	// Soon: another one is named, and not open yet.
	Soon bool
	// Locked: no password that the proxy knows is taken where it has to be.
	Locked   bool
	Replicas []fleet.Addr
}

// Next decides for a group with one master.
func Next(m Memory, f Facts) (Memory, Verdict) {
	named, asked, v := name(f)
	if v.Why == "" {
		m = m.see(named, asked, f.Now)
		m, v = open(m, f, f.server(named), asked)
	}
	for _, s := range f.Servers {
		// While there is no master reads go on, from replicas that have had one.
		if readable(s) && (s.LinkUp && s.Follows == named || v.Why != "" && s.Offset > 1) {
			v.Replicas = append(v.Replicas, s.Addr)
		}
	}
	return m, v
}

func readable(s Server) bool { return s.ok() && s.Role == fleet.RoleReplica && !s.Loading }

// name finds whom most sentinels name, and when the last of those that it takes was asked.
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
	v.Why, v.Locked = fmt.Sprintf("%d of %d sentinels answer, and it takes %d that name one master", answered, len(f.Sentinels), most), locked > 0 && answered+locked >= most
	if why != "" {
		v.Why += ": " + why
	}
	return fleet.Addr{}, asked, v
}

// claim is name for a group without sentinels. A master that an operator has replaced can come back, and has no replicas.
func claim(f Facts) (master fleet.Addr, asked time.Time, v Verdict) {
	masters := slices.DeleteFunc(slices.Clone(f.Servers), func(s Server) bool { return !s.master() })
	all := len(masters)
	if all > 1 {
		masters = slices.DeleteFunc(masters, func(s Server) bool { return !s.Followed })
	}
	if len(masters) == 1 && !slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Asked.IsZero() }) {
		return masters[0].Addr, masters[0].Asked, v
	}
	v.Why = fmt.Sprintf("%d servers say that they are master", all)
	v.Locked = all == 0 && slices.ContainsFunc(f.Servers, func(s Server) bool { return s.Locked })
	return master, asked, v
}

// see takes note of whom most name.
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

// open decides upon the server that most name.
func open(m Memory, f Facts, s Server, asked time.Time) (Memory, Verdict) {
	known := s.Addr == m.Master && s.ReplID == m.ReplID // so it has been master all the time
	v := Verdict{Soon: s.Addr != m.Master, Locked: s.Locked}
	switch {
	case !s.ok():
		v.Why = fmt.Sprintf("the master does not answer: %s", cmp.Or(s.Error, s.Addr.String()))
	case s.Role != fleet.RoleMaster:
		v.Why = fmt.Sprintf("%s is named as the master, and says that it is a replica", s.Addr)
	case s.Loading:
		v.Why = fmt.Sprintf("the master %s loads its data", s.Addr)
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

// fenced says why a new master is not opened yet.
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
			return fmt.Sprintf("%s is the new master, and another proxy may still write to %s", master.Addr, addr)
		}
	}
	if master.Short && waited < replicasIn {
		return fmt.Sprintf("%s is the new master, and has too few replicas yet to take writes", master.Addr)
	}
	return ""
}
