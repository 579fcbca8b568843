package assess

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

// adopted tells how far an adopted group has moved; nil for any other.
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

// origin is the mark of an adopted instance; nil for one that came later.
func (v *view) origin(m *member) *fleet.AdoptedInstance {
	if v.rec.Cluster != nil {
		return v.rec.Adopted.Seat(m.myid)
	}
	return v.rec.Adopted.Instance(m.node, m.kind)
}

// notTakenUp are the nodes whose agents do not follow their new goal yet, and so still tell of an adopted
// instance as the distribution's. There are none where any instance is not known to run.
func (v *view) notTakenUp() (nodes []string) {
	if v.rec.Adopted == nil {
		return nil
	}
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		if m.kind == fleet.KindSentinel && v.rec.Adopted.Shared.Joining() {
			continue // the shared ones watch
		}
		answers := func(f fleet.Foreign) bool {
			return f.Addr == m.addr && len(f.Refused) == 0 && (f.Redis != nil || f.Sentinel != nil)
		}
		switch {
		case m.up:
		case m.inst == nil && m.heard() && v.origin(m) != nil && slices.ContainsFunc(m.rec.Report.Foreign, answers):
			nodes = append(nodes, m.node)
		default:
			return nil
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// joining: all servers run, and the shared sentinels watch them while the group's own come.
func (v *view) joining() bool {
	return v.rec.Adopted.Sharing().Joining() && len(live(v.servers)) == len(v.servers)
}

// adopting is a group that the operator has marked and the coordinator has not taken
// up yet.
func (v *view) adopting(marks fleet.Adoption) (fleet.GroupState, string) {
	if _, ok := adopt.Still(v.w, v.g, marks); ok {
		return fleet.GroupForming, "it is about to be adopted as it runs."
	}
	f := adopt.Again(v.w, v.g, marks)
	if len(f.Refused) == 0 {
		return fleet.GroupForming, fmt.Sprintf("it is not adopted, since %s run now and %d were shown when it was asked for; nothing was changed.",
			health.Count(len(f.Instances), "instance"), len(marks.Instances)+len(marks.Shared.Watching()))
	}
	return fleet.GroupForming, "it is not adopted while it is not as it was shown: " + strings.Join(f.Refused, "; ") + "."
}
