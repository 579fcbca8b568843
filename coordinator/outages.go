package coordinator

import (
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// outageTracker holds the stage of each current outage, by group. An outage begins when a group is degraded or down for
// a reason that no operation or drain explains, and lasts until the group is healthy.
type outageTracker map[string]fleet.OutageStage

func (o outageTracker) apply(e fleet.Event) {
	for _, group := range e.Groups() {
		switch {
		case e.Outage == fleet.OutageOver:
			delete(o, group)
		case e.Outage != "" && (e.Node == "" || o[group] == ""):
			o[group] = e.Outage
		}
	}
}

// mark sets Outage in those of a pass's health events with which an outage begins, changes or ends. It adds an event
// if none fits, as when a group stays degraded after an operation.
func (o outageTracker) mark(state fleet.State, all []fleet.Assessment, events []fleet.Event, now time.Time) []fleet.Event {
	failing := unexplained(state, slices.DeleteFunc(slices.Clone(all), func(a fleet.Assessment) bool {
		return o[a.Name] != "" || outageStage(a) == fleet.OutageOver
	}))
	parts := sync.OnceValue(state.Parts)
	for _, a := range all {
		if o[a.Name] == "" && !failing[a.Name] {
			continue
		}
		stage, what, why := outageStage(a), "state is "+string(a.State), a.Reason
		if stage == fleet.OutageDegraded {
			if refusal := assess.WhyNoWrites(parts().Of(a.Name), a.Name); refusal != "" {
				stage, what, why = fleet.OutageRefusing, "writes are refused", refusal
			}
		}
		if stage == o[a.Name] {
			continue
		}
		i := slices.IndexFunc(events, func(e fleet.Event) bool { return e.Code == fleet.CodeGroupHealth && e.Group == a.Name })
		if i < 0 && o[a.Name] == "" && stage == fleet.OutageDegraded {
			i = slices.IndexFunc(events, func(e fleet.Event) bool {
				return e.Code == fleet.CodeNodeOffline && slices.Contains(e.Groups(), a.Name)
			})
		}
		if i < 0 {
			i, events = len(events), append(events, fleet.Event{At: now, Group: a.Name, Code: fleet.CodeGroupHealth,
				What: "group " + a.Name + ": " + what, Why: why})
		}
		events[i].Outage = stage
		o.apply(events[i])
	}
	return events
}

func outageStage(a fleet.Assessment) fleet.OutageStage {
	switch a.State {
	case fleet.GroupDown:
		return fleet.OutageDown
	case fleet.GroupDegraded:
		return fleet.OutageDegraded
	default:
		return fleet.OutageOver
	}
}

// unexplained returns those of the unhealthy groups that have a fault, as opposed to planned work.
func unexplained(state fleet.State, unhealthy []fleet.Assessment) map[string]bool {
	if len(unhealthy) == 0 {
		return nil
	}
	harmless := []assess.ProblemKind{assess.NotFormed, assess.OperationHalted, assess.Drift, assess.MastersTogether,
		assess.ZoneRedundancyLost, assess.BackupFailing, assess.BackupLate, assess.CertificateEnds}
	out := map[string]bool{}
	for _, t := range assess.Faults(state, unhealthy) {
		if !slices.Contains(harmless, t.Kind) && !switchoverExplains(state, t) {
			out[t.Group] = true
		}
	}
	return out
}

// gossipTime is how long a cluster's servers may disagree after a switchover has completed.
const gossipTime = 15 * time.Second

// switchoverExplains reports whether t is expected during a switchover of its group, or shortly after one of a shard.
func switchoverExplains(state fleet.State, t assess.Problem) bool {
	disagree := t.Kind == assess.SlotsOpen || t.Kind == assess.FailingCheck || t.Kind == assess.ReplicaLinkDown
	for _, op := range state.Operations {
		ofShard := op.Kind == fleet.OperationShardFailover
		if !ofShard && op.Kind != fleet.OperationFailover || !slices.Contains(op.Groups, t.Group) {
			continue
		}
		running := operation.Begun(op) && op.Paused == "" && !op.Halted
		settling := ofShard && op.Phase == fleet.OperationDone && state.Now.Sub(op.Since) < gossipTime
		if running && t.Kind != assess.NodeGone || settling && disagree {
			return true
		}
	}
	return false
}
