package drain

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// group is a group with an instance on the node.
type group struct {
	w                  fleet.State
	name, node         string
	a                  fleet.Assessment
	servers, sentinels []failover.Instance
	cluster            shardfailover.Cluster
}

// groupsOn returns node's groups except skip, sorted by name.
func groupsOn(w fleet.State, node string, skip []string) (out []group) {
	parts := w.Parts()
	for _, name := range GroupsOn(w, node) {
		if own := parts.Of(name); !slices.Contains(skip, name) {
			out = append(out, group{w: own, name: name, node: node, a: assess.Group(own, name), cluster: shardfailover.Look(own, name),
				servers: failover.Instances(own, name, fleet.KindRedis), sentinels: failover.Instances(own, name, fleet.KindSentinel)})
		}
	}
	return out
}

// GroupsOn returns the sorted names of the groups assigned to run on node.
func GroupsOn(w fleet.State, node string) (names []string) {
	for _, g := range w.Goals[node].Instances {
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
func (g group) instanceOnNode(list []failover.Instance) *failover.Instance {
	if i := slices.IndexFunc(list, func(in failover.Instance) bool { return in.Node == g.node }); i >= 0 {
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
	if !g.hasMaster() {
		return g.whyPromotable(), false
	}
	why = "the master is still on " + g.node
	if last != nil && last.Refused {
		why += " (" + last.Outcome + ")"
	}
	return why, last == nil || g.w.Now.Sub(last.Since) >= switchoverDelay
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
	for _, r := range operation.Open(g.w) {
		if operation.Begun(r) && !r.Halted && slices.Contains(r.Groups, g.name) && g.disturbedBy(r) {
			return r.ID
		}
	}
	return ""
}

// disturbedBy reports whether the drain must wait for r. Rollouts and membership changes stop
// nothing new while a node is drained, so only restarts in progress and Sentinel reconfiguration
// count.
func (g group) disturbedBy(r fleet.Operation) bool {
	if r.Kind == fleet.OperationScale || r.Kind == fleet.OperationReshard {
		return r.Paused == "" && scaling.CanPlaceMasterOn(g.w, r, g.node)
	}
	if r.Kind != fleet.OperationRollout && g.isCluster() {
		return r.Paused == "" && !r.Rotates() && r.Kind != fleet.OperationTLS
	}
	if r.Kind != fleet.OperationRollout {
		learning := slices.ContainsFunc(g.a.Checks, func(c fleet.Check) bool {
			return !c.OK && (c.Name == sentinel.CheckPeers || c.Name == sentinel.CheckReplicas)
		})
		return r.Paused == "" && (r.Kind == fleet.OperationFailover || r.Kind == fleet.OperationReplace || r.Kind == fleet.OperationReshape && learning)
	}
	s := g.w.Groups[g.name].Settings
	awaits := r.Paused == "" && s != nil && s.Rolling != nil && len(s.Rolling.Awaited) > 0
	return awaits || slices.ContainsFunc(slices.Concat(g.servers, g.sentinels), func(in failover.Instance) bool {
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
	for _, s := range g.sentinels {
		switch {
		case s.Sentinel == nil:
		case s.Sentinel.Master != g.a.Master.Addr || s.Sentinel.MasterFlags != "master":
			return fmt.Sprintf("the sentinel on %s reports master %s (%s)", s.Node, s.Sentinel.Master, s.Sentinel.MasterFlags)
		case server != nil && promotes(s, *server):
			return "waiting up to 10 s for the sentinels to see that " + g.node + " is ineligible for promotion"
		}
	}
	return ""
}

// promotes reports whether a reporting sentinel considers server promotable.
func promotes(sentinel, server failover.Instance) bool {
	return slices.ContainsFunc(sentinel.Sentinel.Replicas, func(r fleet.SeenInstance) bool { return r.Addr == server.Goal.Addr && r.Promotable })
}

// sharedLost returns an objection if an adopted group would lose the majority of its own and shared
// sentinels combined. own counts its remaining own sentinels.
func (g group) sharedLost(own int) string {
	watching, left := g.w.Groups[g.name].Adopted.Sharing().Watching(), own
	for _, m := range watching {
		for _, in := range g.w.Reports[m.Node].Report.Instances {
			if in.Group == g.name && in.Shared != nil && in.Shared.Master == g.a.Master.Addr && g.w.Reports[m.Node].Alive && g.stays(m.Node) {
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
