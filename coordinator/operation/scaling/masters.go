package scaling

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// emptyTargets returns the shards that are about to get their first slots. Their masters do not vote yet, and cannot fail over.
func (v view) emptyTargets(op fleet.Operation) []health.Shard {
	return slices.DeleteFunc(slices.Clone(v.now.Shards), func(s health.Shard) bool {
		return s.Master == nil || len(slots(s)) > 0 || !slices.ContainsFunc(op.Cluster.Moves, func(m fleet.SlotMove) bool { return m.To == s.Number })
	})
}

// beforeMove returns what has to come before the next job that moves slots, so that the cluster survives the loss of any
// one node throughout. first is false if nothing has to.
func (ru run) beforeMove() (s operation.Step, due, first bool) {
	empty := ru.emptyTargets(ru.op)
	recent := ru.since() < reportTimeout
	open := slices.ContainsFunc(ru.now.Shards, func(s health.Shard) bool { return len(cluster.ReportOf(s.Master).Open) > 0 })
	drained := slices.IndexFunc(empty, func(s health.Shard) bool { return ru.state.Drained(s.Master.Node) })
	switchover, crowded, possible := shardfailover.ClusterOf(ru.state, ru.rec.Name).Separation(empty)
	settled := ru.whyUnsettled() == ""
	switch {
	case drained >= 0 && !open && !recent:
		s, due = ru.awaitUndrain(empty[drained].Master.Node)
	case drained < 0 && !crowded, !settled && !recent, open && ru.op.Cluster.Failures > 0: // a job finishes open slots first
		return s, false, false
	case drained >= 0 || !settled:
		s, due = ru.wait("waiting for the masters to report the moved slots")
	case possible:
		s, due = ru.afterCopiesGate(switchover.Cluster.Shards[0], switchover.To, func(ru run) (operation.Step, bool) {
			switchover.ID = ru.o.ID()
			return operation.Step{Operations: []fleet.Operation{ru.op, switchover}}, true
		})
	default:
		s, due = ru.wait(fmt.Sprintf("waiting until shard %d can switch over to %s, so that no node has half of the masters", switchover.Cluster.Shards[0], switchover.To))
	}
	return s, due, true
}

// afterCopiesGate returns the step of next once a shard's replica on a node may be promoted.
func (ru run) afterCopiesGate(shard int, to string, next func(run) (operation.Step, bool)) (operation.Step, bool) {
	move := ru.op
	move.Node, move.To, move.Cluster.Shards = "", to, []int{shard}
	r := copies.BeforeSwitchover(ru.state, move, ru.rec.Name)
	return operation.AfterCopiesGate(ru.state, ru.op, ru.o, r, func(op fleet.Operation) (operation.Step, bool) {
		ru.op = op
		return next(ru)
	})
}

func (ru run) awaitUndrain(node string) (operation.Step, bool) {
	if ru.op.AwaitsUndrain == node {
		return operation.Step{}, false
	}
	ru.op.AwaitsUndrain = node
	ru.op.Waits = node + " is drained, and would get a master with slots; it continues after redfleet undrain " + node
	return operation.Step{Operations: []fleet.Operation{ru.op}}, true
}

// CanPlaceMasterOn reports whether a running scale or move could still put a master with slots on a node that was just
// drained. Otherwise the drain need not wait for it: its switchovers run between the operation's jobs.
func CanPlaceMasterOn(state fleet.State, op fleet.Operation, node string) bool {
	if op.AwaitsUndrain == node {
		return false
	}
	v, _ := viewOf(state, op.Groups[0]) // on failure, v has no shards
	return op.Phase == fleet.OperationRemoving ||
		op.Phase == fleet.OperationMoving && slices.ContainsFunc(v.emptyTargets(op), func(s health.Shard) bool { return s.Master.Node == node })
}
