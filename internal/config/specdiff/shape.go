package specdiff

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Reshape is a change to a serving group's members, Sentinel settings or service.
type Reshape struct {
	// Was is the group as it runs.
	Group, Was fleet.GroupSpec
	// Moves is the node that the master must leave first, if any.
	Moves string
	// Rolled is set if the group has an open rollout. A rollout that replaces it runs first, so
	// that a new replica does not get directives that may have halted it.
	Rolled bool
}

// Foresee returns the objections to a shape change, and the node that the master must leave.
type Foresee func(state fleet.State, is, want fleet.GroupSpec) (refused []string, moves string)

// fixedInGroup returns why a shape change is impossible in place, or "".
func fixedInGroup(is, next fleet.GroupSpec) string {
	a, b := is.Sentinel, next.Sentinel
	var why []string
	add := func(differs bool, key string, from, to any, because string) {
		if differs {
			why = append(why, fmt.Sprintf("%s is %v, not %v: %s", key, from, to, because))
		}
	}
	add(is.Port != next.Port, "port", is.Port, next.Port, "clients and sentinels identify each server by its port, which is also part "+
		"of its directory and unit names")
	const names = "members cannot mix addresses and host names"
	switch {
	case is.Topology != fleet.Sentinel:
		add(b.Announce == fleet.AnnounceHostname, "sentinel.announce", fleet.AnnounceAddress, b.Announce, names)
	case next.Topology != fleet.Sentinel:
		add(true, "topology", is.Topology, next.Topology,
			"sentinels can be added in place but not removed, because clients use them to find the master. "+importAdvice)
	default:
		add(a.Port != b.Port, "sentinel.port", a.Port, b.Port, "clients connect to the sentinels on this port")
		add(a.MasterName != b.MasterName, "sentinel.master_name", a.MasterName, b.MasterName, "clients look up the master by this name, and Sentinel cannot rename it")
		add(a.Announce != b.Announce, "sentinel.announce", a.Announce, b.Announce, names)
		add(!a.Open && b.Open, "sentinel.open", a.Open, b.Open, "clients that send the sentinels a password would get an error")
	}
	if len(why) == 0 {
		return ""
	}
	return strings.Join(why, "; ") + "; " + recreateGroup
}

// reshape records a shape change relative to the running group, since the stored spec may be ahead.
// It reports whether the group is refused.
func (p *Plan) reshape(state fleet.State, old, is, next fleet.GroupSpec) (refused bool) {
	reshaping := fleet.OpenOperations(state, next.Name, fleet.OperationReshape)
	replacing := fleet.OpenOperations(state, next.Name, fleet.OperationReplace)
	underWay := len(reshaping)+len(replacing) > 0
	m := state.Groups[next.Name].Members
	unfinished := len(reshaping) > 0 || m != nil && m.Joining != nil // even if its operation was lost
	if old.SameShape(next) && underWay || is.SameShape(next) && !unfinished {
		return false
	}
	if adopting(state, next.Name) && neverServed(state, next.Name) {
		p.refuse(next.Name, "it is still being adopted; change it when redfleet status shows it as serving")
		return true
	}
	for _, op := range replacing {
		if op.Phase == fleet.OperationPending {
			p.refuse(next.Name, fmt.Sprintf("operation %s will change its nodes but has not started; wait for it, or abort it first "+
				"(redfleet operations abort %[1]s)", op.ID))
			return true
		}
	}
	if rolling := fleet.OpenOperations(state, next.Name, fleet.OperationRollout); len(rolling) > 0 && is.Service != next.Service {
		p.refuse(next.Name, "its service cannot be renamed while operation "+rolling[0].ID+" is restarting its servers, because the rollout looks them "+
			"up by that name; wait for it to finish")
		return true
	}
	p.Reshape = append(p.Reshape, Reshape{Group: next, Was: is, Rolled: state.InRollout(next.Name)})
	return false
}

// ValidateShapes validates each shape change against the current group. Call it after ValidateSettings.
func (p *Plan) ValidateShapes(state fleet.State, deployed map[string]fleet.GroupSpec, predict Foresee) {
	for _, s := range p.Set {
		if is, runs := deployed[s.Group.Name]; runs {
			if why := s.stopsWrites(is, state.InRollout(is.Name)); why != "" {
				p.refuse(is.Name, why)
			}
		}
	}
	for i, r := range p.Reshape {
		var refused []string
		refused, p.Reshape[i].Moves = predict(state, r.Was, r.Group)
		if len(refused) > 0 {
			p.refuse(r.Group.Name, strings.Join(refused, "; "))
		}
	}
	p.Reshape = slices.DeleteFunc(p.Reshape, func(r Reshape) bool {
		return slices.ContainsFunc(p.refusals, func(l Line) bool { return l.Group == r.Group.Name })
	})
}

// stopsWrites returns a refusal if the master would have too few replicas between a settings change
// and a member change. Live settings apply first; a rollout runs last, unless one is already open.
func (s Set) stopsWrites(is fleet.GroupSpec, rolled bool) string {
	least := func(g fleet.GroupSpec) int {
		n, _ := strconv.Atoi(g.WithDurability().Value("min-replicas-to-write", "min-slaves-to-write")) // 0 if unset
		return n
	}
	switch {
	case is.SameMembers(s.Group), is.Topology == fleet.Cluster:
	case !s.Rolls && least(s.Group) >= len(is.Nodes), rolled && least(s.Group) > 0 && least(s.Group) >= len(is.Nodes)-1:
		return "its master would refuse writes until the new replicas join; add them first, then raise its durability or " +
			"min-replicas-to-write in a separate apply"
	case s.Rolls && least(is) >= len(s.Group.Nodes):
		return "its master would refuse writes without the removed replicas; first lower its durability or min-replicas-to-write in a separate apply"
	}
	return ""
}

// Reshapes reports whether the plan changes a group's shape.
func (p Plan) Reshapes(group string) bool {
	return slices.ContainsFunc(p.Reshape, func(r Reshape) bool { return r.Group.Name == group })
}

// Lines returns the changes in execution order.
func (r Reshape) Lines() (lines []Line) {
	is, next := r.Was, r.Group
	add := func(nodes []string, to string, effect Effect, reason string) {
		if len(nodes) > 0 {
			lines = append(lines, Line{Group: next.Name, Nodes: nodes, To: to, Effect: effect, Reason: reason})
		}
	}
	var quorum []Line
	for _, l := range Diff(is, is.WithShapeOf(next)) {
		l.Nodes = without(next.Sentinel.Nodes, nil)
		l.Effect = Live
		l.Reason = "applied with SENTINEL SET and saved"
		switch {
		case l.Key == "service":
			l.Nodes = nodesOf(next)
			l.Reason = "the old name is removed from the Consul catalog and DNS immediately"
		case l.Key == "topology":
			l.Nodes, l.Reason = nodesOf(next), "no server restarts; clients must then follow failovers"
		case l.Key == "nodes", l.Key == "sentinel.nodes", l.Key == "prefer", is.Topology != next.Topology:
			continue
		case l.Key == "on_crash":
			l.Nodes, l.Reason = without(next.Nodes, nil), "takes effect at the next crash"
		case l.Key == "on_replica_error":
			l.Nodes, l.Reason = without(next.Nodes, nil), "the agents apply it with CONFIG SET"
		case l.Key == "sentinel.lost_after", !strings.HasPrefix(l.Key, "sentinel."):
			l.Nodes, l.Reason = nodesOf(next), "the agents apply it; no server or sentinel changes"
		case l.Key == "sentinel.open":
			l.Reason = "the sentinels will permanently reject clients that send no password"
		case l.Key == "sentinel.quorum":
			quorum = append(quorum, l)
			continue
		}
		lines = append(lines, l)
	}
	add(without(next.Sentinel.Nodes, is.Sentinel.Nodes), "a sentinel more", Live, "it starts and the other sentinels discover it")
	add(without(next.Nodes, is.Nodes), "a replica more", MovesData, "a full sync from the master replaces any data in its directory")
	if r.Moves != "" {
		add([]string{r.Moves}, "the master moves", Failover, "the master's server is being removed")
	}
	add(without(is.Nodes, next.Nodes), "a replica less", Live, "it is stopped and its data is kept; clients that read from it must use another server")
	add(without(is.Sentinel.Nodes, next.Sentinel.Nodes), "a sentinel less", Live, "it is stopped and the other sentinels forget it; remove it "+
		"from client configurations")
	if lines = append(lines, quorum...); len(lines) == 0 {
		add(nodesOf(next), "stays as it is", Live, "ends a change that is in progress")
	}
	return lines
}

// without returns these minus others, sorted.
func without(these, others []string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(these)), func(name string) bool { return slices.Contains(others, name) })
}
