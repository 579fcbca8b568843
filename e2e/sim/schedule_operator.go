package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// spare is the node that has joined and is in no group.
const spare = "n4"

// operated reports whether the schedule changes membership.
func (s Schedule) operated() bool {
	return slices.ContainsFunc(s.Events, func(e Event) bool { return slices.Contains(retriedKinds, e.Kind) || e.Kind == LeaveMaster })
}

// nodes returns the number of nodes.
func (s Schedule) nodes() int {
	if s.Overlap != nil {
		return nodeCount + s.Overlap.spares()
	}
	if s.Cluster > 0 {
		if s.has(ScaleCluster) {
			return max(s.Cluster, nodeCount+1)
		}
		return s.Cluster
	}
	if s.Synchronous > nodeCount {
		return s.Synchronous
	}
	if slices.ContainsFunc(s.Events, func(e Event) bool { return e.Target == spare || e.Other == spare }) {
		return nodeCount + 1
	}
	return nodeCount
}

// end returns when all faults are undone.
func (s Schedule) end() time.Duration { return max(s.usualEnd(), s.Until) }

// healedBy returns when a fault that begins now is undone at the latest. Only an outage outlasts the usual end.
func (s Schedule) healedBy(e Event, now time.Duration) time.Duration {
	if now < s.usualEnd() && !slices.Contains(outageTargets(), e.Target) {
		return s.usualEnd()
	}
	return s.end()
}

// usualEnd returns when the first series of faults ends. Membership changes are slow and get more time (hazard S5).
func (s Schedule) usualEnd() time.Duration {
	if s.Synchronous > 0 {
		return s.Until
	}
	if s.Cluster > 0 {
		return clusterEnd
	}
	if s.operated() {
		return 2 * faultsEnd
	}
	return faultsEnd
}

// extraSettleTime returns the extra settling time after a membership change. The master drops a dead
// replica after 60 s, and sentinels are reset up to 30 s apart.
func (s Schedule) extraSettleTime() time.Duration {
	if s.operated() {
		return 300 * time.Second
	}
	return 0
}

// addMembershipChanges adds membership changes and concurrent faults to some schedules.
func (s *Schedule) addMembershipChanges() {
	r := seededRand(s.Seed).source("operators")
	if r.IntN(3) != 0 {
		return
	}
	at := 6*time.Second + random(r, 14*time.Second)
	first, shape := drawOperatorEvent(r, at), r.IntN(3)
	if shape == 0 {
		first.Kind, first.Other = ReplaceNode, spare
	}
	s.Events = append(s.Events, first)
	switch shape {
	case 0:
		s.addUndoneReplace(r, first)
	case 1: // a second change, which may revert the first
		next := drawOperatorEvent(r, at+random(r, 20*time.Second))
		if first.Kind == ReplaceNode && r.IntN(2) == 0 {
			next.At = at + random(r, 4*time.Second)
			next.Target = spare
			if next.Kind == ReplaceNode {
				next.Other = first.Target
			}
		}
		s.Events = append(s.Events, next)
	}
	for range r.IntN(3) {
		e := draw(r)
		e.At = at + random(r, 35*time.Second)
		if e.Kind == Apply {
			continue
		}
		if r.IntN(4) == 0 && s.nodes() > nodeCount {
			e.Target = spare
		}
		s.Events = append(s.Events, e)
	}
	for range 1 + r.IntN(2) {
		e := drawAtLabel(r)
		e.Label = memberLabels[r.IntN(len(memberLabels))]
		s.Events = append(s.Events, e)
	}
}

// addUndoneReplace removes the new node before it runs anything, by partitioning it from Consul or from its
// peers.
func (s *Schedule) addUndoneReplace(r *rand.Rand, first Event) {
	from, back := first.At-500*time.Millisecond, first
	back.At, back.Target = first.At+time.Second+random(r, 3*time.Second), spare
	if back.Other = first.Target; back.Other == "master" {
		back.Other = "n1"
	}
	s.Events = append(s.Events, back)
	if r.IntN(2) == 0 {
		s.Events = append(s.Events, Event{At: from, Kind: ConsulLost, Target: spare, Other: "n1", For: 15 * time.Second})
		return
	}
	for i := range nodeCount {
		s.Events = append(s.Events, Event{At: from, Kind: Cut, Target: spare, Other: "n" + string(rune('1'+i)), For: 15 * time.Second})
	}
}

// memberLabels are the effects of a membership change.
var memberLabels = []effect.Label{
	apply.LabelRetire, apply.LabelQuorum, apply.LabelForget, coordinator.LabelRequest, coordinator.LabelRequest,
	apply.LabelFolder, apply.LabelStart, coordinator.LabelCommit,
}

func drawOperatorEvent(r *rand.Rand, at time.Duration) Event {
	e := Event{At: at, Kind: retriedKinds[r.IntN(len(retriedKinds))], Target: "n" + string(rune('1'+r.IntN(nodeCount))), For: 20 * time.Second}
	if r.IntN(5) == 0 {
		e.Target = "master" // refused while the node is master
	}
	if e.Kind == ReplaceNode {
		e.Other = spare
	}
	return e
}

// recovers reports whether the schedule includes RecoverFleet.
func (s Schedule) recovers() bool {
	return slices.ContainsFunc(s.Events, func(e Event) bool { return e.Kind == RecoverFleet })
}

// addRecovery adds RecoverFleet to most schedules with LoseConsul, and both events to some others.
func (s *Schedule) addRecovery() {
	r := seededRand(s.Seed).source("recoveries")
	loses := slices.ContainsFunc(s.Events, func(e Event) bool { return e.Kind == LoseConsul })
	at := 6*time.Second + random(r, 14*time.Second)
	if more := r.IntN(8) == 0; more {
		s.Events = append(s.Events, Event{At: at, Kind: LoseConsul})
	} else if !loses || r.IntN(4) == 0 {
		return
	}
	s.Events = append(s.Events, Event{At: at + random(r, 8*time.Second), Kind: RecoverFleet, For: 30 * time.Second})
	if r.IntN(2) == 0 {
		e := drawAtLabel(r)
		e.Label, e.Nth = recovery.Labels()[r.IntN(len(recovery.Labels()))], 1
		s.Events = append(s.Events, e)
	}
}
