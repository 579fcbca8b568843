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
	"github.com/redfleet/redfleet/internal/topology/sentinel"
)

// group is one that has an instance on the node.
type group struct {
	w                  fleet.World
	name, node         string
	a                  fleet.Assessment
	servers, sentinels []failover.Instance
	cluster            shardfailover.Cluster
}

// groupsOn are those of a node but for some, by name.
func groupsOn(w fleet.World, node string, skip []string) (out []group) {
	parts := w.Parts()
	for _, name := range GroupsOn(w, node) {
		if own := parts.Of(name); !slices.Contains(skip, name) {
			out = append(out, group{w: own, name: name, node: node, a: assess.Group(own, name), cluster: shardfailover.Look(own, name),
				servers: failover.Instances(own, name, fleet.KindRedis), sentinels: failover.Instances(own, name, fleet.KindSentinel)})
		}
	}
	return out
}

// GroupsOn names the groups of which a node is to run something.
func GroupsOn(w fleet.World, node string) (names []string) {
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

// here finds the node's own among instances; nil where it has none.
func (g group) here(list []failover.Instance) *failover.Instance {
	if i := slices.IndexFunc(list, func(in failover.Instance) bool { return in.Node == g.node }); i >= 0 {
		return &list[i]
	}
	return nil
}

// pending says what is missing before the node may go down, and whether a failover is to be asked for now.
func (g group) pending(moves []fleet.Request) (why string, move bool) {
	last := lastMove(moves, g.name)
	if last != nil && !done(*last) {
		return "its master moves", false
	}
	if why := g.objection(); why != "" {
		return why, false
	}
	if other := g.atWork(); other != "" {
		return "waits for operation " + other, false
	}
	if !g.leads() {
		return g.unsettled(), false
	}
	why = "its master is on " + g.node + " still"
	if last != nil && last.Refused {
		why += " (" + last.Outcome + ")"
	}
	return why, last == nil || g.w.Now.Sub(last.Since) >= moveAgain
}

func lastMove(moves []fleet.Request, group string) (last *fleet.Request) {
	for i := range moves {
		if slices.Contains(moves[i].Groups, group) {
			last = &moves[i]
		}
	}
	return last
}

// atWork is an operation that can have an instance of the group down; empty where none can.
func (g group) atWork() string {
	for _, r := range operation.Open(g.w) {
		if operation.Begun(r) && !r.Halted && slices.Contains(r.Groups, g.name) && g.disturbedBy(r) {
			return r.ID
		}
	}
	return ""
}

// disturbedBy: a rollout gives no turn beside a drained node, so of that only the one counts that it has given.
// Nor does a change of members take anybody out there, so that counts only while the sentinels learn or forget.
func (g group) disturbedBy(r fleet.Request) bool {
	if r.Kind == fleet.RequestScale || r.Kind == fleet.RequestReshard {
		return r.Paused == "" && scaling.CanPlaceMasterOn(g.w, r, g.node)
	}
	if r.Kind != fleet.RequestRollout && g.isCluster() {
		return r.Paused == "" && !r.Rotates() && r.Kind != fleet.RequestTLS
	}
	if r.Kind != fleet.RequestRollout {
		learning := slices.ContainsFunc(g.a.Checks, func(c fleet.Check) bool {
			return !c.OK && (c.Name == sentinel.CheckPeers || c.Name == sentinel.CheckReplicas)
		})
		return r.Paused == "" && (r.Kind == fleet.RequestFailover || r.Kind == fleet.RequestReplace || r.Kind == fleet.RequestReshape && learning)
	}
	s := g.w.Groups[g.name].Settings
	awaits := r.Paused == "" && s != nil && s.Rolling != nil && len(s.Rolling.Awaited) > 0
	return awaits || slices.ContainsFunc(slices.Concat(g.servers, g.sentinels), func(in failover.Instance) bool {
		return in.Redis != nil && in.Redis.Settings < in.Goal.Restart || in.Sentinel != nil && in.Sentinel.Restarted < in.Goal.Restart
	})
}

// unsettled says what still could bring the master back to the node, or leave a failover half done.
func (g group) unsettled() string {
	if g.isCluster() {
		return ""
	}
	server := g.here(g.servers)
	if server != nil && server.Redis != nil && server.Redis.ReplicaPriority != 0 {
		return "the server on " + g.node + " could still be promoted"
	}
	for _, s := range g.sentinels {
		switch {
		case s.Sentinel == nil:
		case s.Sentinel.Master != g.a.Master.Addr || s.Sentinel.MasterFlags != "master":
			return fmt.Sprintf("the sentinel on %s names %s (%s)", s.Node, s.Sentinel.Master, s.Sentinel.MasterFlags)
		case server != nil && promotes(s, *server):
			return "waits until the sentinels know that " + g.node + " is not to be promoted, which takes up to 10 s"
		}
	}
	return ""
}

// promotes: a sentinel that is heard counts a server as one that it could promote.
func promotes(sentinel, server failover.Instance) bool {
	return slices.ContainsFunc(sentinel.Sentinel.Replicas, func(r fleet.SeenInstance) bool { return r.Addr == server.Goal.Addr && r.Promotable })
}
