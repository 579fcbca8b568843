package drain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// undrain clears the drained mark and waits for the node to rejoin its groups, so that the next can
// be drained. It moves no master back.
func undrain(state fleet.State, op fleet.Operation, _ operation.Options) (operation.Step, bool) {
	groups := groupsOn(state, op.Node, op.Skip)
	if op.Phase == fleet.OperationPending {
		return begin(state, op, groups, fleet.OperationDrain, op.Node+" is no longer drained")
	}
	var waits []string
	for _, g := range groups {
		if why := cmp.Or(g.whyNotRejoined(), g.incompleteAOF(func(node string) bool { return node == op.Node })); why != "" {
			waits = append(waits, g.name+": "+assess.WithProgress(g.state, g.name, why))
		}
	}
	switch {
	case len(waits) == 0:
		return operation.Finish(state, op, false, op.Node+" is back in service")
	case overdue(state, op, groups):
		return fail(state, op, Result{Late: true}, fmt.Sprintf("%s is no longer drained, but has not rejoined its groups after %s: %s", op.Node, op.Within, listGroups(waits)))
	}
	return operation.Wait(op, listGroups(waits))
}

// whyNotRejoined returns why the node has not fully rejoined the group, or "".
func (g group) whyNotRejoined() string {
	if g.isCluster() && !g.state.Site(g.name).Dormant() {
		return g.replicaOutOfSync()
	}
	server := g.instanceOnNode(g.servers)
	switch {
	case slices.ContainsFunc(g.a.Sentinels, func(s fleet.SentinelStatus) bool { return s.Node == g.node && !s.OK }):
		return "the sentinel on " + g.node + " is down or unreachable"
	case server == nil:
		return ""
	case g.state.Site(g.name).Dormant():
		if g.a.Site != nil && g.a.Site.Link == "up" && slices.ContainsFunc(g.a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node == g.node && r.Link != "up" }) {
			return "the server on " + g.node + " is not in sync yet"
		}
		return ""
	case g.a.Master == nil:
		return "the group has no known master"
	case g.a.Master.Node == g.node:
		return ""
	case !server.Promotable(g.a):
		return "the server on " + g.node + " is not in sync yet"
	}
	for _, i := range g.sentinels {
		if i.Sentinel != nil && !promotes(i, *server) {
			return "waiting up to 10 s for the sentinels to see that " + g.node + " is eligible for promotion"
		}
	}
	return ""
}
