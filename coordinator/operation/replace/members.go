package replace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// memberSet holds a group's members according to the goals, with their reports.
type memberSet struct {
	rec       fleet.Group
	monitor   *fleet.Monitor
	servers   []member
	sentinels []member
}

// member is one member.
type member struct {
	fleet.Member
	// up is set if a live agent reports the instance running.
	up   bool
	inst *fleet.InstanceReport
}

// memberSetOf returns a group's members, or false until the last change's goals are committed.
func memberSetOf(w fleet.State, name string) (memberSet, bool) {
	rec := w.Groups[name]
	goal := plan.Standing(w, rec)
	if goal == nil || rec.Members != nil && goal.Change != rec.Members.Change {
		return memberSet{}, false
	}
	c := memberSet{rec: rec, monitor: goal.Monitor}
	for _, m := range goal.Servers {
		s := memberOf(w, m, fleet.NewInstanceID(fleet.KindRedis, name, m.Addr.Port))
		s.up = s.up && s.inst.Redis != nil && !s.inst.Redis.Loading
		c.servers = append(c.servers, s)
	}
	for _, m := range goal.Sentinels {
		s := memberOf(w, m, fleet.NewInstanceID(fleet.KindSentinel, name, m.Addr.Port))
		s.up = s.up && s.inst.Sentinel != nil
		c.sentinels = append(c.sentinels, s)
	}
	return c, true
}

func memberOf(w fleet.State, m fleet.Member, id fleet.InstanceID) member {
	r := w.Reports[m.Node]
	s := member{Member: m, inst: r.Report.Instance(id)}
	s.up = r.Alive && s.inst != nil && s.inst.State == fleet.Running
	return s
}

// heldSentinel explains how to start a sentinel that is waiting for a majority, as when another
// node fails during a replacement. It returns "" if there is none.
func heldSentinel(w fleet.State, group string) string {
	c, _ := memberSetOf(w, group)
	for _, s := range c.sentinels {
		if w.Reports[s.Node].Alive && s.inst != nil && s.inst.State == fleet.Prepared {
			return fmt.Sprintf("or force the waiting sentinel on %s to start: redfleet fence %s --force %s; ", s.Node, s.inst.ID, fence.RuleNoMajority)
		}
	}
	return ""
}

// stalePeers returns the non-members listed by any of the group's sentinels.
func stalePeers(w fleet.State, g fleet.GroupSpec) []fleet.Addr {
	c, ok := memberSetOf(w, g.Name)
	if !ok {
		return nil
	}
	return c.stalePeers()
}

func (c memberSet) stalePeers() []fleet.Addr {
	var out []fleet.Addr
	for _, s := range c.sentinels {
		for _, seen := range c.nonMembers(s) {
			if !slices.Contains(out, seen.Addr) {
				out = append(out, seen.Addr)
			}
		}
	}
	return out
}

// voters returns the largest number of sentinels among which a failover needs a majority. It
// includes former members not yet forgotten, and running members about to be discovered.
func voters(w fleet.State, g fleet.GroupSpec) int {
	n := len(g.Sentinel.Nodes)
	c, _ := memberSetOf(w, g.Name)
	for _, s := range c.sentinels {
		if !s.up {
			continue
		}
		all := 1 + len(s.inst.Sentinel.Peers)
		for _, other := range c.sentinels {
			if other.up && other.Node != s.Node && !s.knows(other) {
				all++
			}
		}
		n = max(n, all)
	}
	return n
}

// isJoining reports whether node's sentinel is joining: it reaches a peer, and at least one peer
// has not marked it down.
func isJoining(w fleet.State, g fleet.GroupSpec, node string) bool {
	c, _ := memberSetOf(w, g.Name)
	i := slices.IndexFunc(c.sentinels, func(s member) bool { return s.Node == node && s.up })
	if i < 0 || w.WhyUnresponsive(node) != "" || !slices.ContainsFunc(c.sentinels[i].inst.Sentinel.Peers, isReached) {
		return false
	}
	return slices.ContainsFunc(c.sentinels, func(s member) bool {
		if s.Node == node || !s.up {
			return false
		}
		e, known := entry(s.inst.Sentinel.Peers, c.sentinels[i].Addr)
		return !known || !down(e.Flags)
	})
}

// knows reports whether s lists other with its current ID.
func (s member) knows(other member) bool {
	e, ok := entry(s.inst.Sentinel.Peers, other.Addr)
	return ok && e.ID == other.ID
}

// nonMembers returns the non-members that s lists. This includes a peer with an outdated ID, which
// counts as a voter (hazard S4).
func (c memberSet) nonMembers(s member) []fleet.SeenInstance {
	if !s.up {
		return nil
	}
	var out []fleet.SeenInstance
	for _, p := range s.inst.Sentinel.Peers {
		if m := find(c.sentinels, p.Addr); m == nil || m.ID != p.ID {
			out = append(out, p)
		}
	}
	for _, r := range s.inst.Sentinel.Replicas {
		if find(c.servers, r.Addr) == nil {
			out = append(out, r)
		}
	}
	return out
}

// countedOut reports whether a majority of sentinels is running and none sees inst as up.
func (c memberSet) countedOut(inst fleet.InstanceGoal) bool {
	asked := 0
	for _, s := range c.sentinels {
		if !s.up {
			continue
		}
		list := s.inst.Sentinel.Replicas
		if inst.Kind == fleet.KindSentinel {
			list = s.inst.Sentinel.Peers
		}
		if e, ok := entry(list, inst.Addr); ok && !down(e.Flags) {
			return false
		}
		asked++
	}
	return asked >= fleet.Majority(len(c.sentinels))
}

func find(list []member, addr fleet.Addr) *member {
	for i := range list {
		if list[i].Addr == addr {
			return &list[i]
		}
	}
	return nil
}

// entry finds an address in a sentinel's list.
func entry(list []fleet.SeenInstance, addr fleet.Addr) (fleet.SeenInstance, bool) {
	for _, e := range list {
		if e.Addr == addr {
			return e, true
		}
	}
	return fleet.SeenInstance{}, false
}

func down(flags string) bool {
	words := strings.Split(flags, ",")
	return slices.Contains(words, "s_down") || slices.Contains(words, "o_down")
}

// isReached reports whether the sentinel reaches e.
func isReached(e fleet.SeenInstance) bool {
	return e.Reached && !down(e.Flags) && !slices.Contains(strings.Split(e.Flags, ","), "disconnected")
}
