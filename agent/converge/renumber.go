package converge

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
)

// The steps after members of a group got new addresses. In both Master is the address that is to
// become Follow.
const (
	// Renumber ends an instance, and writes the new addresses into its file.
	Renumber Kind = "renumber"
	// Repoint has a replica that runs follow its master at the new address.
	Repoint Kind = "repoint"
)

// RuleAddress holds an instance until its node, its goal, its files and its fellows mean the same addresses.
const RuleAddress = "address"

// sentinelGap is between the restarts of two sentinels in a group whose master stays where it is.
const sentinelGap = 2 * time.Second

// Renumbering is noted before a goal with other addresses is taken, and is there until the instance goes by them.
// Addresses can be swapped, so it says what one address meant: a step that is done twice changes nothing more.
type Renumbering struct {
	// Since is when it was noted, in milliseconds.
	Since int64 `json:"since"`
	// At is the address for which the instance was started.
	At fleet.Addr `json:"at"`
	// Master is the address that its file named as the master, and Node whose that was.
	Master fleet.Addr `json:"master,omitzero"`
	Node   string     `json:"node,omitempty"`
}

// Due tells that there is one.
func (r Renumbering) Due() bool { return r != Renumbering{} }

// Noted is what to note when the goal old is left, and the instance's file names this master. What is noted
// already goes back to a goal before that one, and holds while the file is as it was.
func (r Renumbering) Noted(old *fleet.InstanceGoal, master fleet.Addr, now time.Time) Renumbering {
	if !r.Due() {
		r.At = old.Addr
	}
	r.Since = now.UnixMilli()
	if r.Master != master {
		r.Master, r.Node = master, nodeAt(old, master)
	}
	return r
}

func nodeAt(g *fleet.InstanceGoal, addr fleet.Addr) string {
	if i := slices.IndexFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == addr }); i >= 0 {
		return g.Servers[i].Node
	}
	return ""
}

// Ambiguous: the master's old address is another member's now.
func (r Renumbering) Ambiguous(g *fleet.InstanceGoal) bool {
	now := nodeAt(g, r.Master)
	return now != "" && now != r.Node
}

// target is where the master is that the instance's file names. An address at which the group's master
// answers stays: the instance has learned it anew while its agent was away.
func target(g *fleet.InstanceGoal, in Instance) fleet.Addr {
	r := in.Memory.Renumbering
	m, member := g.Server(r.Node)
	if !member || slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Addr == r.Master && s.Role == fleet.RoleMaster }) {
		return r.Master
	}
	return m.Addr
}

// renumber comes before all other steps; false where there is nothing to do or to wait for. No role changes
// by it, and a server that runs at its own address is not ended: its memory may be all that is left of the data.
func renumber(g *fleet.InstanceGoal, in Instance, now time.Time) ([]Step, why, bool) {
	r, runs := in.Memory.Renumbering, in.Unit.State == fleet.UnitActive
	if g.Assigned != fleet.Running {
		return nil, why{}, false
	}
	if !r.Due() {
		reason := notThere(g, in)
		return nil, why{RuleAddress, reason}, reason != "" && !runs
	}
	s := Step{Kind: Renumber, Instance: g.ID, Master: r.Master, Follow: target(g, in), Reason: "members of its group have new addresses"}
	if s.Follow != s.Master {
		s.Reason = fmt.Sprintf("its master on %s is at %s now, and was at %s", r.Node, s.Follow, s.Master)
	}
	switch {
	case r.At != g.Addr && runs && in.Elsewhere != "":
		return nil, why{}, false // the goal is for another machine of this name
	case r.At != g.Addr:
		s.Reason = fmt.Sprintf("it is at %s now, and was at %s", g.Addr, r.At)
	case !runs, followsOldAddress(g, in):
	case g.Kind != fleet.KindSentinel:
		s.Kind = Repoint
	case !restartsNow(g, in, s, now):
		return nil, why{}, false
	}
	return []Step{s}, why{RuleAddress, s.Reason}, true
}

// restartsNow: a sentinel ends its failover first, and where clients have a master they keep the other sentinels.
func restartsNow(g *fleet.InstanceGoal, in Instance, s Step, now time.Time) bool {
	if in.Sentinel != nil && in.Sentinel.FailsOver {
		return false
	}
	place := slices.IndexFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr == g.Addr })
	waited := now.Sub(time.UnixMilli(in.Memory.Renumbering.Since))
	return s.Follow != s.Master || waited.Abs() >= time.Duration(place)*sentinelGap
}

// notThere says why an instance may not start at the address of its goal; empty where it may.
func notThere(g *fleet.InstanceGoal, in Instance) string {
	switch {
	case in.Elsewhere != "":
		return fmt.Sprintf("this machine is at %s, and its goal is for %s. A coordinator follows it once nothing of the group answers there, "+
			"and no other member is known at %[1]s: where it ran on at the old address, stop its units; where this is a clone, give it another name", in.Elsewhere, g.Addr.Host)
	case !g.Arrived.IsZero():
		return "it has a new address, and starts when the other members have taken that up: that needs the agents of most sentinels, " +
			"and that no other node is known at this address. Where the group has no master, machines that are off are waited for 90 s"
	}
	return ""
}
