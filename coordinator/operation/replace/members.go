package replace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/health"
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
	// up is set if an agent with a session reports the instance running. An unresponsive node's instance still counts, because
	// its sentinel may still vote. See isOnline.
	up bool
	// current is set if inst comes from a node that is online.
	current bool
	inst    *fleet.InstanceReport
}

// isOnline reports whether the instance is up on a node that responds.
func (m member) isOnline() bool { return m.up && m.current }

// memberSetOf returns a group's members, or false until the last change's goals are committed.
func memberSetOf(state fleet.State, name string) (memberSet, bool) {
	rec := state.Groups[name]
	goal := plan.DefiningGoal(state, rec)
	if goal == nil || rec.Members != nil && goal.Change != rec.Members.Change {
		return memberSet{}, false
	}
	ms := memberSet{rec: rec, monitor: goal.Monitor}
	for _, m := range goal.Servers {
		member := memberOf(state, m, fleet.NewInstanceID(fleet.KindRedis, name, m.Addr.Port))
		member.up = member.up && member.inst.Redis != nil && !member.inst.Redis.Loading
		ms.servers = append(ms.servers, member)
	}
	for _, m := range goal.Sentinels {
		member := memberOf(state, m, fleet.NewInstanceID(fleet.KindSentinel, name, m.Addr.Port))
		member.up = member.up && member.inst.Sentinel != nil
		ms.sentinels = append(ms.sentinels, member)
	}
	return ms, true
}

func memberOf(state fleet.State, m fleet.Member, id fleet.InstanceID) member {
	seen := health.Observe(state, m.Node, id)
	up := seen.InSession() != nil && seen.Last.State == fleet.Running
	return member{Member: m, up: up, current: seen.Current() != nil, inst: seen.Reported()}
}

// heldSentinel explains how to start a sentinel that is waiting for a majority, as when another
// node fails during a replacement. It returns "" if there is none.
func heldSentinel(state fleet.State, group string) string {
	ms, _ := memberSetOf(state, group)
	for _, m := range ms.sentinels {
		if state.Reports[m.Node].Alive && m.inst != nil && m.inst.State == fleet.Prepared {
			return fmt.Sprintf("if they are permanently lost, force the waiting sentinel on %s to start: redfleet fence %s --force %s. "+
				"If they are only partitioned and have another master, the writes to one of the two are lost",
				m.Node, m.inst.ID, fence.RuleNoMajority)
		}
	}
	return ""
}

// stalePeers returns the non-members listed by any of the group's sentinels.
func stalePeers(state fleet.State, g fleet.GroupSpec) []fleet.Addr {
	ms, ok := memberSetOf(state, g.Name)
	if !ok {
		return nil
	}
	return ms.stalePeers()
}

func (ms memberSet) stalePeers() []fleet.Addr {
	var out []fleet.Addr
	for _, m := range ms.sentinels {
		for _, seen := range ms.nonMembers(m) {
			if !slices.Contains(out, seen.Addr) {
				out = append(out, seen.Addr)
			}
		}
	}
	return out
}

// voters returns the largest number of sentinels among which a failover needs a majority. It
// includes former members not yet forgotten, and running members about to be discovered.
func voters(state fleet.State, g fleet.GroupSpec) int {
	n := len(g.Sentinel.Nodes)
	ms, _ := memberSetOf(state, g.Name)
	for _, m := range ms.sentinels {
		if !m.up {
			continue
		}
		all := 1 + len(m.inst.Sentinel.Peers)
		for _, other := range ms.sentinels {
			if other.up && other.Node != m.Node && !m.knows(other) {
				all++
			}
		}
		n = max(n, all)
	}
	return n
}

// isJoining reports whether node's sentinel is joining: it reaches a peer, and at least one peer
// has not marked it down.
func isJoining(state fleet.State, g fleet.GroupSpec, node string) bool {
	ms, _ := memberSetOf(state, g.Name)
	i := slices.IndexFunc(ms.sentinels, func(m member) bool { return m.Node == node && m.up })
	if i < 0 || !ms.sentinels[i].current || !slices.ContainsFunc(ms.sentinels[i].inst.Sentinel.Peers, isReached) {
		return false
	}
	return slices.ContainsFunc(ms.sentinels, func(m member) bool {
		if m.Node == node || !m.up {
			return false
		}
		e, known := entry(m.inst.Sentinel.Peers, ms.sentinels[i].Addr)
		return !known || !down(e.Flags)
	})
}

// knows reports whether m lists other with its current ID.
func (m member) knows(other member) bool {
	e, ok := entry(m.inst.Sentinel.Peers, other.Addr)
	return ok && e.ID == other.ID
}

// nonMembers returns the non-members that s lists. This includes a peer with an outdated ID, which
// counts as a voter (hazard S4).
func (ms memberSet) nonMembers(s member) []fleet.SeenInstance {
	if !s.up {
		return nil
	}
	var out []fleet.SeenInstance
	for _, p := range s.inst.Sentinel.Peers {
		if m := find(ms.sentinels, p.Addr); m == nil || m.ID != p.ID {
			out = append(out, p)
		}
	}
	for _, r := range s.inst.Sentinel.Replicas {
		if find(ms.servers, r.Addr) == nil {
			out = append(out, r)
		}
	}
	return out
}

// countedOut reports whether a majority of sentinels is running and none sees inst as up.
func (ms memberSet) countedOut(inst fleet.InstanceGoal) bool {
	asked := 0
	for _, m := range ms.sentinels {
		if !m.up {
			continue
		}
		list := m.inst.Sentinel.Replicas
		if inst.Kind == fleet.KindSentinel {
			list = m.inst.Sentinel.Peers
		}
		if e, ok := entry(list, inst.Addr); ok && !down(e.Flags) {
			return false
		}
		asked++
	}
	return asked >= fleet.Majority(len(ms.sentinels))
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
