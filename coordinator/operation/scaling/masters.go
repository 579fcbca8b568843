package scaling

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// emptyTargets returns the shards that are about to get their first slots. Their masters do not vote yet, and cannot fail over.
func (v view) emptyTargets(r fleet.Operation) []health.Shard {
	return slices.DeleteFunc(slices.Clone(v.now.Shards), func(s health.Shard) bool {
		return s.Master == nil || len(slots(s)) > 0 || !slices.ContainsFunc(r.Cluster.Moves, func(m fleet.SlotMove) bool { return m.To == s.Number })
	})
}

// beforeMove returns what has to come before the next job that moves slots, so that the cluster survives the loss of any
// one node throughout. first is false if nothing has to.
func (c run) beforeMove() (s operation.Step, due, first bool) {
	empty := c.emptyTargets(c.r)
	recent := c.since() < reportTimeout
	open := slices.ContainsFunc(c.now.Shards, func(s health.Shard) bool { return len(cluster.ReportOf(s.Master).Open) > 0 })
	drained := slices.IndexFunc(empty, func(s health.Shard) bool { return c.w.Drained(s.Master.Node) })
	switchover, crowded, possible := shardfailover.Look(c.w, c.rec.Name).Separation(empty)
	settled := c.whyUnsettled() == ""
	switch {
	case drained >= 0 && !open && !recent:
		s, due = c.awaitUndrain(empty[drained].Master.Node)
	case drained < 0 && !crowded, !settled && !recent, open && c.r.Cluster.Failures > 0: // a job finishes open slots first
		return s, false, false
	case drained >= 0 || !settled:
		s, due = c.wait("waiting for the masters to report the moved slots")
	case possible:
		switchover.ID = c.o.ID()
		s, due = operation.Step{Requests: []fleet.Operation{c.r, switchover}}, true
	default:
		s, due = c.wait(fmt.Sprintf("waiting until shard %d can switch over to %s, so that no node has half of the masters", switchover.Cluster.Shards[0], switchover.To))
	}
	return s, due, true
}

func (c run) awaitUndrain(node string) (operation.Step, bool) {
	if c.r.AwaitsUndrain == node {
		return operation.Step{}, false
	}
	c.r.AwaitsUndrain = node
	c.r.Waits = node + " is drained, and would get a master with slots; it continues after redfleet undrain " + node
	return operation.Step{Requests: []fleet.Operation{c.r}}, true
}

// CanPlaceMasterOn reports whether a running scale or move could still put a master with slots on a node that was just
// drained. Otherwise the drain need not wait for it: its switchovers run between the operation's jobs.
func CanPlaceMasterOn(w fleet.State, r fleet.Operation, node string) bool {
	if r.AwaitsUndrain == node {
		return false
	}
	v, _ := viewOf(w, r.Groups[0]) // on failure, v has no shards
	return r.Phase == fleet.OperationRemoving ||
		r.Phase == fleet.OperationMoving && slices.ContainsFunc(v.emptyTargets(r), func(s health.Shard) bool { return s.Master.Node == node })
}
