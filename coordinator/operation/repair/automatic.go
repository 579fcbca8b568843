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
func startAutomatic(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range state.Spec.Spec.Groups {
		if rec := state.Groups[g.Name]; rec.Cluster == nil || rec.Phase != fleet.PhaseServing || o.Shown == nil {
			continue
		}
		if g.Site != nil && siteInactive(state, g.Name) {
			continue
		}
		op := New("", fleet.ByAutoRepair, state.Now, g.Name, fleet.RepairChoice{})
		op.Code = fleet.CodeAutoRepair
		_, busy := o.Job(op)
		now := assess.Cluster(state, g.Name)
		slots, sign := faultFingerprint(now, uncheckedMove(state, g.Name))
		persists := o.Shown(g.Name, sign) >= minFaultAge && sign != ""
		mayPromote := g.PromoteAfter > 0 && hasHeadlessShard(now)
		if !persists && !mayPromote || busy || !backoffElapsed(state, g.Name) {
			continue
		}
		if !persists {
			if s, due := startPromotion(state, op, o); due {
				return s, true
			}
			continue
		}
		var allowed bool
		op.Cluster, allowed = nextAttempt(state, g.Name, slots)
		if allowed {
			op.ID = o.ID()
			return operation.Step{Operations: []fleet.Operation{op}}, true
		}
	}
	return operation.Step{}, false
}

// startPromotion makes op the election of a replica whose promote_after has passed. The event is written with the request,
// so that a change of leader cannot lose it.
func startPromotion(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := op.Groups[0]
	due := assess.DuePromotions(state, group)
	if len(due) == 0 {
		return operation.Step{}, false
	}
	p := due[0]
	op.ID, op.Cluster.Choice.Elect = o.ID(), p.Replica.ID
	what := fmt.Sprintf("promoting %s in shard %d of cluster %s, because its master %s has not returned within promote_after",
		p.Replica.Name(), p.Shard, group, p.Master.Name())
	why := fmt.Sprintf("this discards %s; no record shows that the master outlived the replica, and its files are kept if it returns",
		p.Discards)
	event := operation.Event(state, group, op, what, why)
	event.Severity = fleet.SeverityWarning
	return operation.Step{Operations: []fleet.Operation{op}, Events: []fleet.Event{event}}, true
}

// promotionIsOff reports whether op is an election that is no longer due, as when the master has returned meanwhile.
func promotionIsOff(state fleet.State, op fleet.Operation) bool {
	id := op.Cluster.Choice.Elect
	return id != "" && !slices.ContainsFunc(assess.DuePromotions(state, op.Groups[0]), func(p assess.Promotion) bool {
		return p.Replica.ID == id
	})
}

func hasHeadlessShard(g health.Group) bool {
	return slices.ContainsFunc(g.Shards, func(s health.Shard) bool { return s.Master == nil })
}

// siteInactive reports whether the cluster's shards are stopped or starting because of its site. It reads every goal.
func siteInactive(state fleet.State, group string) bool {
	s := state.Site(group)
	return s != nil && s.State != fleet.SiteActive
}

// faultFingerprint returns a fingerprint of the automatically repairable faults, or "". Lost masters and unmet
// peers are left to Redis Cluster and the agents. slots is the part that a failover does not
// change.
func faultFingerprint(g health.Group, unchecked bool) (slots faultySlots, sign string) {
	rest, seen := fleet.AllSlots(), map[string]bool{}
	var open fleet.Slots
	for _, i := range health.Live(g.Servers) {
		report := cluster.ReportOf(i)
		if rest = rest.Without(report.Slots); report.Follows == "" { // some engines show a master's marks on its replicas
			open = open.With(report.Open)
		}
		if len(report.Missing) == 0 {
			seen[report.Map] = true
		}
	}
	headless := hasHeadlessShard(g)
	valid := len(rest)+len(open) == 0 && len(seen) < 2 && !slices.ContainsFunc(g.Shards, hasTwoOwners)
	if len(rest) > 0 && headless || valid && (!unchecked || headless) {
		return slots, ""
	}
	return faultySlots{rest, open}, fmt.Sprint(rest, "/", open, slices.Sorted(maps.Keys(seen)))
}

// uncheckedMove reports whether a slot move was paused, halted or replaced after a failed job, and no repair has
// succeeded since. If both of its masters failed over, no slot is marked as open, yet keys remain on the target. Such keys
// also make the removal of that shard fail.
func uncheckedMove(state fleet.State, group string) bool {
	var failed, repaired time.Time
	for _, op := range state.Operations {
		stopped := op.Halted || op.Cluster.Failures > 0 && (op.Paused != "" || op.Refused)
		cannotPart := op.Phase == fleet.OperationRemoving && op.Cluster.Failures > 0
		switch {
		case !slices.Contains(op.Groups, group):
		case (len(op.Cluster.Moves) > 0 && stopped || cannotPart) && op.Cluster.Ended.After(failed):
			failed = op.Cluster.Ended
		case op.Kind == fleet.OperationRepair && op.Phase == fleet.OperationDone && !op.Refused && op.Since.After(repaired):
			repaired = op.Since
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
func nextAttempt(state fleet.State, group string, slots faultySlots) (next fleet.ClusterOperation, allowed bool) {
	next.Fault = slots.unowned.Brief() + "/" + slots.open.Brief()
	var last fleet.Operation
	for _, op := range state.Operations {
		switch {
		case !slices.Contains(op.Groups, group):
		case op.Halted && op.Cluster.Timeouts > 0 && len(slots.unowned) == 0 && len(slots.open) > 0:
			return next, false
		case op.Kind == fleet.OperationRepair && op.ID > last.ID && (op.ByCode() == fleet.CodeAutoRepair || ResultOf(op).Error == ""):
			last = op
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
func backoffElapsed(state fleet.State, group string) bool {
	var until time.Time
	failures := 0
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		op := state.Operations[id]
		switch {
		case op.Kind != fleet.OperationRepair || !slices.Contains(op.Groups, group):
			continue
		case op.Phase != fleet.OperationDone:
			return false
		case !op.Refused && len(ResultOf(op).Repaired) > 0:
			failures = 0
		case op.ByCode() == fleet.CodeAutoRepair:
			failures++
		}
		until = op.Since.Add(backOff << min(failures, maxDoublings))
	}
	return !state.Now.Before(until)
}
