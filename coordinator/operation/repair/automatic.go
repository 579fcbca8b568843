package repair

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

const (
	// minFaultAge is how long a fault must stay unchanged. Gossip and active migrations change the
	// reports sooner.
	minFaultAge = 3 * time.Second
	// backOff is the delay between repairs. It doubles after each ineffective one, up to doublings
	// times.
	backOff      = 3 * time.Second
	maxDoublings = 6
	// maxFailures is how many automatic repairs of one fault may fail in a row.
	maxFailures = 8
)

// startAutomatic starts an automatic repair if a fault persists and no job is running in the cluster.
func startAutomatic(w fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range w.Spec.Spec.Groups {
		if rec := w.Groups[g.Name]; rec.Cluster == nil || rec.Phase != fleet.PhaseServing || o.Shown == nil {
			continue
		}
		if g.Site != nil && siteInactive(w, g.Name) {
			continue
		}
		r := New("", fleet.ByAutoRepair, w.Now, g.Name, fleet.RepairChoice{})
		r.Code = fleet.CodeAutoRepair
		_, busy := o.Job(r)
		slots, sign := faultFingerprint(assess.Cluster(w, g.Name), uncheckedMove(w, g.Name))
		if o.Shown(g.Name, sign) < minFaultAge || sign == "" || busy || !backoffElapsed(w, g.Name) {
			continue
		}
		var allowed bool
		if r.Cluster, allowed = nextAttempt(w, g.Name, slots); allowed {
			r.ID = o.ID()
			return operation.Step{Requests: []fleet.Operation{r}}, true
		}
	}
	return operation.Step{}, false
}

// siteInactive reports whether the cluster's shards are stopped or starting because of its site. It reads every goal.
func siteInactive(w fleet.State, group string) bool {
	s := w.Site(group)
	return s != nil && s.State != fleet.SiteActive
}

// faultFingerprint returns a fingerprint of the automatically repairable faults, or "". Lost masters and unmet
// peers are left to Redis Cluster and the agents. slots is the part that a failover does not
// change.
func faultFingerprint(g health.Group, unchecked bool) (slots faultySlots, sign string) {
	rest, seen := fleet.AllSlots(), map[string]bool{}
	var open fleet.Slots
	for _, i := range health.Live(g.Servers) {
		says := cluster.ReportOf(i)
		if rest = rest.Without(says.Slots); says.Follows == "" { // some engines show a master's marks on its replicas
			open = open.With(says.Open)
		}
		if len(says.Missing) == 0 {
			seen[says.Map] = true
		}
	}
	headless := slices.ContainsFunc(g.Shards, func(s health.Shard) bool { return s.Master == nil })
	sound := len(rest)+len(open) == 0 && len(seen) < 2 && !slices.ContainsFunc(g.Shards, hasTwoOwners)
	if len(rest) > 0 && headless || sound && (!unchecked || headless) {
		return slots, ""
	}
	return faultySlots{rest, open}, fmt.Sprint(rest, "/", open, slices.Sorted(maps.Keys(seen)))
}

// uncheckedMove reports whether a slot move was paused, halted or replaced after a failed job, and no repair has
// succeeded since. If both of its masters failed over, no slot is marked as open, yet keys remain on the target. Such keys
// also make the removal of that shard fail.
func uncheckedMove(w fleet.State, group string) bool {
	var failed, repaired time.Time
	for _, r := range w.Requests {
		stopped := r.Halted || r.Cluster.Failures > 0 && (r.Paused != "" || r.Refused)
		cannotPart := r.Phase == fleet.OperationRemoving && r.Cluster.Failures > 0
		switch {
		case !slices.Contains(r.Groups, group):
		case (len(r.Cluster.Moves) > 0 && stopped || cannotPart) && r.Cluster.Ended.After(failed):
			failed = r.Cluster.Ended
		case r.Kind == fleet.OperationRepair && r.Phase == fleet.OperationDone && !r.Refused && r.Since.After(repaired):
			repaired = r.Since
		}
	}
	return failed.After(repaired)
}

// hasTwoOwners reports whether a server other than the shard's master owns slots.
func hasTwoOwners(s health.Shard) bool {
	return slices.ContainsFunc(s.Servers, func(i *health.Instance) bool { return i != s.Master && len(cluster.ReportOf(i).Slots) > 0 })
}

// faultySlots are the slots without an owner, and the open ones.
type faultySlots struct{ unowned, open fleet.Slots }

// nextAttempt returns the counters for the next automatic repair of a fault. It returns false if the last repair gave up on
// that fault, or if a move has halted after a timeout: finishing its open slots would block the masters again.
func nextAttempt(w fleet.State, group string, slots faultySlots) (next fleet.ClusterOperation, allowed bool) {
	next.Fault = slots.unowned.Brief() + "/" + slots.open.Brief()
	var last fleet.Operation
	for _, r := range w.Requests {
		switch {
		case !slices.Contains(r.Groups, group):
		case r.Halted && r.Cluster.Timeouts > 0 && len(slots.unowned) == 0 && len(slots.open) > 0:
			return next, false
		case r.Kind == fleet.OperationRepair && r.ID > last.ID && (r.ByCode() == fleet.CodeAutoRepair || ResultOf(r).Error == ""):
			last = r
		}
	}
	if last.Cluster.Fault != next.Fault {
		return next, true
	}
	next.Failures, next.Timeouts = last.Cluster.Failures, last.Cluster.Timeouts
	result := ResultOf(last)
	return next, slotmove.GiveUp(next, result.Error, result.Code, maxFailures) == ""
}

// backoffElapsed reports whether no repair is pending and the backoff has elapsed.
func backoffElapsed(w fleet.State, group string) bool {
	var until time.Time
	vain := 0
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		r := w.Requests[id]
		switch {
		case r.Kind != fleet.OperationRepair || !slices.Contains(r.Groups, group):
			continue
		case r.Phase != fleet.OperationDone:
			return false
		case !r.Refused && len(ResultOf(r).Mended) > 0:
			vain = 0
		case r.ByCode() == fleet.CodeAutoRepair:
			vain++
		}
		until = r.Since.Add(backOff << min(vain, maxDoublings))
	}
	return !w.Now.Before(until)
}
