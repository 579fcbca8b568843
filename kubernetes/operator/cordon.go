package operator

import (
	"context"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// switchoverInterval separates two attempts to move a master off a cordoned node.
// comparisonInterval applies instead if the replicas differ from it, because each attempt reads the keys again.
const switchoverInterval, comparisonInterval = 10 * time.Second, 5 * time.Minute

// leaveCordonedNodes starts a switchover as soon as a master's node is cordoned, before a drain evicts anything.
func (p *pass) leaveCordonedNodes(ctx context.Context) error {
	var cordoned, staying []string
	for _, pod := range p.listPods(ctx, p.g.labels(componentMember)) {
		switch member := pod.Labels[labelMember]; {
		case p.nodes.get(pod.Spec.NodeName) == nil, !isReady(&pod): // a stopping master requests its own switchover
		case p.state.IsCordoned(member):
			cordoned = append(cordoned, member)
		default:
			staying = append(staying, member)
		}
	}
	switching := func(op fleet.Operation) bool {
		return op.Kind == fleet.OperationFailover || op.Kind == fleet.OperationShardFailover
	}
	if len(cordoned) == 0 || !p.serving() || p.isOpen(switching) {
		return nil
	}
	preferred := p.state.PreferredNodes(fleet.GroupSpec{Nodes: staying, PreferredMaster: p.g.preferredMaster()})
	from, to := chooseSwitchover(assess.Group(p.state, p.g.Name), cordoned, slices.Concat(preferred, staying))
	if from == "" {
		return nil
	}
	for _, op := range p.state.Operations {
		if op.Gate == fleet.GateCopies && op.Node == from && time.Since(op.Since) < comparisonInterval {
			p.waitFor("the master on " + from + " to leave its cordoned node; " + op.Outcome)
			return nil
		}
	}
	if time.Since(p.fleet.switchedAt) < switchoverInterval {
		p.poll = true
		p.waitFor("the master on " + from + " to leave its cordoned node")
		return nil
	}
	op := failover.For(p.state, fleet.Operation{}, ulid.Make().String(), p.g.Name, from, failover.ChecksIgnoredWhenStopping()...)
	op.By = "operator, because the node of " + from + " is cordoned"
	op.To, op.Code = to, fleet.CodeNodeCordoned
	op.Within = failover.ShortRecoveryTimeout
	value, err := records.Encode(op)
	if err == nil {
		p.fleet.switchedAt = time.Now()
		p.started("Switchover", "the switchover from "+from+", whose node is cordoned")
		_, err = p.fleet.target.Client.Txn(ctx, consul.Create(fleet.KeysOf(p.g.Name).Operation(op.ID), value))
	}
	return err
}

// chooseSwitchover returns a cordoned master that has a replica on another node. It names the successor only if
// another replica is cordoned too, because steering takes time. The successor is the first of staying that is in sync.
func chooseSwitchover(a fleet.Assessment, cordoned, staying []string) (from, to string) {
	for _, s := range append(a.Shards, fleet.ShardStatus{Master: a.Master, Replicas: a.Replicas}) {
		fit := slices.IndexFunc(staying, func(member string) bool {
			return slices.ContainsFunc(s.Replicas, func(r fleet.ReplicaStatus) bool { return r.Link == "up" && r.Node == member })
		})
		if s.Master == nil || !slices.Contains(cordoned, s.Master.Node) || fit < 0 {
			continue
		}
		if slices.ContainsFunc(s.Replicas, func(r fleet.ReplicaStatus) bool { return slices.Contains(cordoned, r.Node) }) {
			to = staying[fit]
		}
		return s.Master.Node, to
	}
	return "", ""
}
