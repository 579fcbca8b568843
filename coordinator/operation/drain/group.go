package drain

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// group is a group with an instance on the node.
type group struct {
	state              fleet.State
	name, node         string
	a                  fleet.Assessment
	servers, sentinels []switchover.Instance
	cluster            shardfailover.Cluster
}

// groupsOn returns node's groups except skip, sorted by name.
func groupsOn(state fleet.State, node string, skip []string) (out []group) {
	parts := state.Parts()
	for _, name := range GroupsOn(state, node) {
		if own := parts.Of(name); !slices.Contains(skip, name) {
			out = append(out, group{state: own, name: name, node: node, a: assess.Group(own, name), cluster: shardfailover.ClusterOf(own, name),
				servers: switchover.Instances(own, name, fleet.KindRedis), sentinels: switchover.Instances(own, name, fleet.KindSentinel)})
		}
	}
	return out
}

// GroupsOn returns the sorted names of the groups assigned to run on node.
func GroupsOn(state fleet.State, node string) (names []string) {
	for _, g := range state.Goals[node].Instances {
		if g.Assigned == fleet.Running {
			names = append(names, g.Group)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func names(groups []group) (out []string) {
	for _, g := range groups {
		out = append(out, g.name)
	}
	return out
}

// instanceOnNode returns the node's instance in list, or nil.
func (g group) instanceOnNode(list []switchover.Instance) *switchover.Instance {
	if i := slices.IndexFunc(list, func(in switchover.Instance) bool { return in.Node == g.node }); i >= 0 {
		return &list[i]
	}
	return nil
}

// whyPending returns why the node cannot go down yet, and whether to request a switchover now.
func (g group) whyPending(moves []fleet.Operation) (why string, move bool) {
	last := lastSwitchover(moves, g.name)
	if last != nil && !done(*last) {
		return "switchover in progress", false
	}
	if why := g.objection(); why != "" {
		return why, false
	}
	if other := g.disruptingOperation(); other != "" {
		return "waiting for operation " + other, false
	}
	if why := g.incompleteAOF(g.stays); why != "" && g.instanceOnNode(g.servers) != nil {
		return why, false
	}
	if !g.hasMaster() {
		return g.whyPromotable(), false
	}
	why = "the master is still on " + g.node
	if last != nil && last.Refused {
		why += " (" + last.Outcome + ")"
	}
	return why, last == nil || g.state.Now.Sub(last.Since) >= switchoverDelay
}

// incompleteAOF describes a replica on the selected nodes that is in sync, but is not a stored copy yet.
func (g group) incompleteAOF(selected func(node string) bool) string {
	for _, i := range g.servers {
		if selected(i.Node) && i.Redis != nil && i.Redis.AOFIncomplete && i.Redis.Link == "up" {
			return "the server on " + i.Node + " has no complete append-only file yet"
		}
	}
	return ""
}

func lastSwitchover(moves []fleet.Operation, group string) (last *fleet.Operation) {
	for i := range moves {
		if slices.Contains(moves[i].Groups, group) {
			last = &moves[i]
		}
	}
	return last
}

// disruptingOperation returns the ID of an operation that may have an instance down, or "".
func (g group) disruptingOperation() string {
	for _, op := range operation.Open(g.state) {
		if operation.Begun(op) && !op.Halted && slices.Contains(op.Groups, g.name) && g.disturbedBy(op) {
			return op.ID
		}
	}
	return ""
}

// disturbedBy reports whether the drain must wait for op. Rollouts and membership changes stop
// nothing new while a node is drained, so only restarts in progress and Sentinel reconfiguration
// count.
func (g group) disturbedBy(op fleet.Operation) bool {
	if op.Kind == fleet.OperationScale || op.Kind == fleet.OperationReshard {
		return op.Paused == "" && scaling.CanPlaceMasterOn(g.state, op, g.node)
	}
	if op.Kind != fleet.OperationRollout && g.isCluster() {
		return op.Paused == "" && !op.Rotates() && op.Kind != fleet.OperationTLS
	}
	if op.Kind != fleet.OperationRollout {
		learning := slices.ContainsFunc(g.a.Checks, func(c fleet.Check) bool {
			return !c.OK && (c.Name == sentinel.CheckPeers || c.Name == sentinel.CheckReplicas)
		})
		changesMembers := op.Kind == fleet.OperationReplace || op.Kind == fleet.OperationReshape && learning
		return op.Paused == "" && (op.Kind == fleet.OperationFailover || changesMembers)
	}
	s := g.state.Groups[g.name].Settings
	awaits := op.Paused == "" && s != nil && s.Rolling != nil && len(s.Rolling.Awaited) > 0
	return awaits || slices.ContainsFunc(slices.Concat(g.servers, g.sentinels), func(in switchover.Instance) bool {
		return in.Redis != nil && in.Redis.Settings < in.Goal.Restart || in.Sentinel != nil && in.Sentinel.Restarted < in.Goal.Restart
	})
}

// whyPromotable returns a reason to wait if the node could still be promoted or a failover is
// incomplete.
func (g group) whyPromotable() string {
	if g.isCluster() {
		return ""
	}
	server := g.instanceOnNode(g.servers)
	if server != nil && server.Redis != nil && server.Redis.ReplicaPriority != 0 {
		return "waiting for the replica on " + g.node + " to become ineligible for promotion"
	}
	full := len(assess.FullMasters(g.state, g.name)) > 0
	for _, i := range g.sentinels {
		switch {
		case i.Sentinel == nil:
		case i.Sentinel.Master != g.a.Master.Addr || health.MasterFlags(i.Sentinel.MasterFlags, full) != "master":
			return fmt.Sprintf("the sentinel on %s reports master %s (%s)", i.Node, i.Sentinel.Master, i.Sentinel.MasterFlags)
		case server != nil && promotes(i, *server):
			return "waiting up to 10 s for the sentinels to see that " + g.node + " is ineligible for promotion"
		}
	}
	return ""
}

// promotes reports whether a reporting sentinel considers server promotable.
func promotes(sentinel, server switchover.Instance) bool {
	return slices.ContainsFunc(sentinel.Sentinel.Replicas, func(r fleet.SeenInstance) bool { return r.Addr == server.Goal.Addr && r.Promotable })
}

// sharedLost returns an objection if an adopted group would lose the majority of its own and shared
// sentinels combined. own counts its remaining own sentinels.
func (g group) sharedLost(own int) string {
	watching, left := g.state.Groups[g.name].Adopted.Sharing().Watching(), own
	for _, m := range watching {
		for _, in := range g.state.Reports[m.Node].Report.Instances {
			if in.Group == g.name && in.Shared != nil && in.Shared.Master == g.a.Master.Addr && g.state.Reports[m.Node].Alive && g.stays(m.Node) {
				left++
			}
		}
	}
	all := len(g.a.Sentinels) + len(watching)
	if need := fleet.Majority(all); left < need {
		return fmt.Sprintf("%d of %d dedicated and shared sentinels would be left, and a failover needs %d", left, all, need)
	}
	return ""
}
