package converge

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// Steps for an address change. In both, Master is the master's old address and Follow its new one.
const (
	// Renumber stops an instance and writes the new addresses to its file.
	Renumber Kind = "renumber"
	// Repoint points a running replica at its master's new address.
	Repoint Kind = "repoint"
)

// RuleAddress blocks an instance until its node, goal, files and peers agree on the addresses.
const RuleAddress = "address"

// sentinelGap staggers sentinel restarts if the master's address is unchanged.
const sentinelGap = 2 * time.Second

// Renumbering is a pending address change, stored before the new goal is accepted. It records which
// node an address meant, so that steps stay idempotent even if nodes swap addresses.
type Renumbering struct {
	// Since is when the change was recorded, in Unix milliseconds.
	Since int64 `json:"since"`
	// At is the address that the instance was started with.
	At fleet.Addr `json:"at"`
	// Master is the master's address in the instance's file, and Node the node that had it.
	Master fleet.Addr `json:"master,omitzero"`
	Node   string     `json:"node,omitempty"`
}

// Due reports whether a change is pending.
func (r Renumbering) Due() bool { return r != Renumbering{} }

// Noted returns the record to store when the goal old is replaced and the instance's file names
// master. A pending record from an earlier goal stays valid while the file is unchanged.
func (r Renumbering) Noted(old *fleet.InstanceGoal, master fleet.Addr, now time.Time) Renumbering {
	if !r.Due() {
		r.At = old.Addr
	}
	r.Since = now.UnixMilli()
	if r.Master != master {
		r.Master, r.Node = master, fleet.NodeAt(old.Servers, master)
	}
	return r
}

// Ambiguous reports whether another member now has the master's old address.
func (r Renumbering) Ambiguous(g *fleet.InstanceGoal) bool {
	now := fleet.NodeAt(g.Servers, r.Master)
	return now != "" && now != r.Node
}

// masterAddress returns the current address of the master named in the instance's file. It keeps an
// address at which a master responds, which the instance must have learned while the agent was
// down.
func masterAddress(g *fleet.InstanceGoal, in Instance) fleet.Addr {
	r := in.Memory.Renumbering
	m, member := g.Server(r.Node)
	if !member || slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Addr == r.Master && s.Role == fleet.RoleMaster }) {
		return r.Master
	}
	return m.Addr
}

// renumber plans an address change, and reports whether that preempts all other steps. It changes
// no role, and avoids stopping a server whose address is unchanged, because its memory may be the
// only copy of the data.
func renumber(g *fleet.InstanceGoal, in Instance, now time.Time) ([]Step, why, bool) {
	r, runs := in.Memory.Renumbering, in.Unit.State == fleet.UnitActive
	if g.Assigned != fleet.Running {
		return nil, why{}, false
	}
	if !r.Due() {
		reason := wrongAddressReason(g, in)
		return nil, why{RuleAddress, reason}, reason != "" && !runs
	}
	s := Step{Kind: Renumber, Instance: g.ID, Master: r.Master, Follow: masterAddress(g, in),
		Reason: "members of its group have new addresses"}
	if s.Follow != s.Master {
		s.Reason = fmt.Sprintf("its master on %s is now at %s, was at %s", r.Node, s.Follow, s.Master)
	}
	switch {
	case r.At != g.Addr && runs && in.Elsewhere != "":
		return nil, why{}, false // the goal is for another host with this node name
	case r.At != g.Addr:
		s.Reason = fmt.Sprintf("it is now at %s, was at %s", g.Addr, r.At)
	case !runs, followsOldAddress(g, in):
	case g.Kind != fleet.KindSentinel:
		s.Kind = Repoint
	case !restartsNow(g, in, s, now):
		return nil, why{}, false
	}
	return []Step{s}, why{RuleAddress, s.Reason}, true
}

// restartsNow reports whether a sentinel may restart. It must finish its failover first, and
// restarts are staggered while clients can still reach the master.
func restartsNow(g *fleet.InstanceGoal, in Instance, s Step, now time.Time) bool {
	if in.Sentinel != nil && in.Sentinel.FailsOver {
		return false
	}
	place := slices.IndexFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr == g.Addr })
	waited := now.Sub(time.UnixMilli(in.Memory.Renumbering.Since))
	return s.Follow != s.Master || waited.Abs() >= time.Duration(place)*sentinelGap
}

// wrongAddressReason returns why an instance may not start at its goal's address, or "".
func wrongAddressReason(g *fleet.InstanceGoal, in Instance) string {
	switch {
	case in.Elsewhere != "":
		return fmt.Sprintf("this node is at %s, but its goal is for %s. A coordinator accepts the new address once no instance of the "+
			"group responds at the old one and no other member is known at %[1]s. If its units still run at the old "+
			"address, stop them; if this is a clone, give it another name", in.Elsewhere, g.Addr.Host)
	case !g.Arrived.IsZero():
		return "it has a new address and starts once the other members have applied it. This requires the agents of most sentinels, and " +
			"that no other node is known at this address. A group without a master waits 90 s for offline nodes"
	}
	return ""
}
