package assess

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// adopted returns the adoption progress, or nil if the group was not adopted.
func (v *view) adopted() *fleet.AdoptedStatus {
	if v.rec.Adopted == nil {
		return nil
	}
	st := &fleet.AdoptedStatus{Waiting: []fleet.AdoptedWaiting{}}
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		was := v.origin(m)
		if was == nil {
			continue
		}
		st.Of++
		if was.From.Moved || m.inst != nil && m.inst.Moved {
			st.Moved++
			continue
		}
		st.Waiting = append(st.Waiting, fleet.AdoptedWaiting{Node: m.node, ID: m.id, Unit: was.From.Unit})
	}
	for _, m := range v.rec.Adopted.Shared.Watching() {
		st.Shared = append(st.Shared, m.Addr)
	}
	return st
}

// origin returns m's adoption record, or nil if m was added later.
func (v *view) origin(m *member) *fleet.AdoptedInstance {
	if v.rec.Cluster != nil {
		return v.rec.Adopted.Member(m.myid)
	}
	return v.rec.Adopted.Instance(m.node, m.kind)
}

// nodesWithoutNewGoal returns the nodes whose agents have not applied their new goal and still report an
// adopted instance as unmanaged. It returns nil unless all instances are known to be running.
func (v *view) nodesWithoutNewGoal() (nodes []string) {
	if v.rec.Adopted == nil {
		return nil
	}
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		if m.kind == fleet.KindSentinel && v.rec.Adopted.Shared.Joining() {
			continue // the shared sentinels still monitor the group
		}
		answers := func(u fleet.Unmanaged) bool {
			return u.Addr == m.addr && len(u.Refusals()) == 0 && (u.Redis != nil || u.Sentinel != nil)
		}
		switch {
		case m.up:
		case m.inst == nil && m.agentOnline() && v.origin(m) != nil && slices.ContainsFunc(m.rec.Report.Foreign, answers):
			nodes = append(nodes, m.node)
		default:
			return nil
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// joining reports whether all servers are up and monitored by shared sentinels while the group's
// own sentinels join.
func (v *view) joining() bool {
	return v.rec.Adopted.Sharing().Joining() && len(live(v.servers)) == len(v.servers)
}

// adopting returns the state of a group whose adoption was requested but has not started.
func (v *view) adopting(marks fleet.Adoption) (fleet.GroupState, string) {
	if _, ok := adopt.Still(v.fleetState, v.g, marks); ok {
		return fleet.GroupForming, "adoption of the running instances is about to start."
	}
	f := adopt.Again(v.fleetState, v.g, marks)
	if len(f.Refused) == 0 {
		return fleet.GroupForming, fmt.Sprintf("adoption is blocked: found %s running, but %d were listed when it was requested; nothing was changed.",
			text.Count(len(f.Instances), "instance"), len(marks.Instances)+len(marks.Shared.Watching()))
	}
	return fleet.GroupForming, "adoption is blocked because the deployment has changed since it was requested: " + strings.Join(f.Refused, "; ") + "."
}
