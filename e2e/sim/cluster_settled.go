package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/internal/fleet"
)

const wholeAtLast = "a cluster that is whole at the end"

// settleCluster checks that the cluster becomes healthy after the last fault. If Consul lost its
// state, master placement and status are not checked.
func (w *World) settleCluster(ctx context.Context) {
	if !w.hasSpec() {
		w.clients.apply(ApplyAgain)
	}
	w.checker.mu.Lock()
	excused := w.checker.lostConsul
	w.checker.mu.Unlock()
	most, beyond := settleTimeout, w.checker.needsOperator() || len(w.cluster.shardsWithoutData()) > 0
	if beyond {
		most = 20 * time.Second
	}
	why := "not checked yet"
	for why != "" && w.now() < w.schedule.end()+most && ctx.Err() == nil {
		pause(ctx, time.Second)
		if why = cmp.Or(whyUnhealthy(w.clusterMembers()), w.whyAOFOff()); why == "" && !excused {
			why = cmp.Or(w.finishMaintenance(ctx), w.remainingWork())
		} else {
			w.undrainAsAdvised(ctx)
		}
		w.keepOwners()
	}
	w.noteRequests()
	if w.schedule.ReplaceAfter > 0 && len(w.formerMembers()) > 0 {
		w.cover.rule("a cluster node that is replaced onto the survivors amid other faults")
	}
	switch {
	case why != "" && w.checker.needsOperator():
		w.cover.rule("a cluster that is not expected back: Consul lost what it was to be")
	case why != "" && beyond:
		w.cover.rule("a cluster that is not expected back: a shard lost every copy")
	case why != "":
		w.fail("resumable", "not whole %v after the last fault: %s; status: %s", most, why, w.verifyProblem())
	default:
		w.trace("judge", "settled at %v", w.now())
		w.cover.rule(wholeAtLast)
		w.checkWritesAt(ctx, w.clusterMembers()[0].addr)
		w.proxyChecker.checkRouting(ctx)
	}
}

// keepOwners acts as the operator when a repair stops at keys present on two masters, and keeps the
// slot owner's copies. Duplicates arise if a migration source loses power before persisting their
// deletion.
func (w *World) keepOwners() {
	requests := w.requests()
	if len(requests) == 0 || w.now() < w.schedule.end()+10*time.Second {
		return
	}
	if last := requests[len(requests)-1]; last.Kind != fleet.OperationRepair || !strings.Contains(kinds.All().DescribeProgress(last), "not repaired") ||
		!strings.Contains(kinds.All().DescribeProgress(last), "duplicate keys") {
		return
	}
	members := w.clusterMembers()
	for _, owner := range members {
		if !slices.ContainsFunc(members, func(m clusterMember) bool { return m.id != owner.id && len(m.state.Open.Common(owner.state.Slots)) > 0 }) {
			continue
		}
		err := w.runRequest(func(_ fleet.State, id string) (fleet.Operation, *fleet.SpecRecord, error) {
			return repair.New(id, operatorName, time.Now(), "main", fleet.RepairChoice{Keep: owner.shard}), nil, nil
		})
		w.trace(operatorName, "cluster repair --keep %d: %v", owner.shard, err)
		w.cover.rule("keys that two masters have, chosen by hand")
		return
	}
}

// whyUnhealthy returns why the cluster is unhealthy, or "". All members must serve, each shard must have
// one master with connected replicas, and each slot must be stable with one owner.
func whyUnhealthy(members []clusterMember) string {
	var owned fleet.Slots
	for _, m := range members {
		master := slices.IndexFunc(members, func(o clusterMember) bool { return o.shard == m.shard && len(o.state.Slots) > 0 })
		switch {
		case !m.state.Serves:
			return m.name + " does not serve"
		case m.state.ID != m.id:
			return m.name + " has a different ID than the layout records"
		case len(m.state.Open) > 0:
			return m.name + " has the open slots " + m.state.Open.Brief()
		case len(owned.Common(m.state.Slots)) > 0:
			return m.name + " claims slots that another one claims"
		case master >= 0 && members[master].id != m.id && (m.state.Follows != members[master].id || !m.state.Linked):
			return m.name + " has no link to " + members[master].name
		}
		owned = owned.With(m.state.Slots)
	}
	if rest := fleet.AllSlots().Without(owned); len(rest) > 0 {
		return "nobody owns the slots " + rest.Brief()
	}
	return ""
}

// remainingWork describes the coordinator's remaining work: colocated masters, an open operation or a
// failing check.
func (w *World) remainingWork() string {
	on, masters := map[*node]int{}, 0
	for _, m := range w.clusterMembers() {
		if len(m.state.Slots) > 0 {
			on[m.node]++
			masters++
		}
	}
	for _, n := range w.nodes {
		if 2*on[n] >= masters {
			return fmt.Sprintf("%s has %d of %d masters", n.name, on[n], masters)
		}
	}
	for _, op := range w.requests() {
		if op.Phase != fleet.OperationDone {
			return kinds.All().DescribeProgress(op)
		}
	}
	return cmp.Or(w.whyZonesUnbalanced(), w.whyNotScaled(), w.pendingSecurityChange(), w.verifyProblem())
}
