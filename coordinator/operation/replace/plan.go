// Package replace implements membership changes. Kind removes or replaces a node, and Reshape
// applies the spec's members and Sentinel settings. Replace and Foresee preview them for the
// operator.
//
// Each step is derived from observed state, so a new leader can resume at any point (promise
// resumable).
//
// A change made through the spec stores no plan. It applies the next difference each time, so a newer
// spec can take over. A group's first sentinels wait until every server's agent knows about them, or
// a fence could start an old master without consulting them.
package replace

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/text"
)

// Plan describes the effects of removing or replacing a node.
type Plan struct {
	Node, With string
	Groups     []Change
	// Refused lists blocking problems, and Warnings non-blocking ones.
	Refused, Warnings []string
	// Moves lists the groups that first need a switchover away from the node.
	Moves []string
}

// Objections returns Refused plus a message for each required switchover.
func (p Plan) Objections() []string {
	out := slices.Clone(p.Refused)
	for _, name := range p.Moves {
		out = append(out, fmt.Sprintf("group %s: %s is its master; switch over first (redfleet failover %s) and then remove it, or use "+
			"--failover to do both", name, p.Node, name))
	}
	return out
}

// Change is the effect of a Plan on one group.
type Change struct {
	Before, After fleet.GroupSpec
	// Ghosts are non-members that the sentinels still list.
	Ghosts []fleet.Addr
}

// Touched returns the names of the affected groups.
func (p Plan) Touched() []string {
	var out []string
	for _, c := range p.Groups {
		out = append(out, c.Before.Name)
	}
	return out
}

// Replace plans the removal of node from all its groups, substituting with unless it is empty. If
// the names are equal, a new host has reused the name and the sentinels only need to forget the old
// address. The same applies to a removed node that they have rediscovered (hazard S4).
func Replace(state fleet.State, node, with string) Plan {
	p := Plan{Node: node, With: with}
	now := withActualSpecs(state)
	for _, g := range now.Spec.Spec.Groups {
		if g.Topology == fleet.Cluster { // handled by package scaling
			continue
		}
		c := Change{Before: g, After: substitute(g, node, with), Ghosts: stalePeers(now, g)}
		member := slices.Contains(g.Nodes, node) || slices.Contains(g.Sentinel.Nodes, node)
		switch {
		case member && node != with:
			p.checkGroup(now, c, "group "+g.Name+": ")
		case len(c.Ghosts) == 0:
			continue
		case !member && !isFormerMember(now, g, node):
			continue
		default:
			c.After = g
			if !member && with != "" && with != node && !slices.Contains(g.Nodes, with) {
				p.Refused = append(p.Refused, fmt.Sprintf("group %s: %s was already removed, so it cannot be replaced", g.Name, node))
			}
		}
		p.Groups = append(p.Groups, c)
	}
	if with != "" && with != node {
		p.checkSpec(state)
	}
	p.checkNodes(now)
	return p
}

// checkSpec refuses a replacement that makes the spec invalid, such as by a port conflict with a
// current or pending group.
func (p *Plan) checkSpec(state fleet.State) {
	if state.Spec == nil {
		return
	}
	if wrong := operation.NewlyWrong(state.Spec.Spec.WithDefaults(), NewSpec(*state.Spec, *p).Spec.WithDefaults()); wrong != "" {
		p.Refused = append(p.Refused, fmt.Sprintf("using %s in place of %s would make the spec invalid (%s): choose another node", p.With, p.Node, wrong))
	}
}

// withActualSpecs returns state with each group's spec replaced by its actual membership.
func withActualSpecs(state fleet.State) fleet.State {
	rec := fleet.SpecRecord{}
	if state.Spec != nil {
		rec = *state.Spec
	}
	rec.Spec = rec.Spec.WithDefaults()
	for i, g := range rec.Spec.Groups {
		if group, ok := state.Groups[g.Name]; ok {
			rec.Spec.Groups[i] = plan.DeployedSpec(state, g, group)
		}
	}
	state.Spec = &rec
	return state
}

// isFormerMember reports whether node is a former member.
func isFormerMember(state fleet.State, g fleet.GroupSpec, node string) bool {
	m := state.Groups[g.Name].Members
	return m != nil && slices.Contains(m.Retired, node)
}

// substitute returns g with node replaced.
func substitute(g fleet.GroupSpec, node, with string) fleet.GroupSpec {
	before := len(g.Sentinel.Nodes)
	g.Nodes = replaced(g.Nodes, node, with)
	g.Sentinel.Nodes = replaced(g.Sentinel.Nodes, node, with)
	g.Sentinel.Quorum = quorum(g.Sentinel.Quorum, before, len(g.Sentinel.Nodes))
	if g.Prefer == node {
		g.Prefer = with
	}
	// The last name stays, because a preference without a place is invalid. Status warns of it.
	if preferred := replaced(g.PreferredMaster.Nodes, node, with); len(preferred) > 0 {
		g.PreferredMaster.Nodes = preferred
	}
	return g
}

func replaced(list []string, node, with string) []string {
	var out []string
	for _, n := range list {
		switch {
		case n != node:
			out = append(out, n)
		case with != "" && !slices.Contains(list, with) || with == node:
			out = append(out, with)
		}
	}
	return out
}

// quorum adjusts a quorum to a new sentinel count. A majority stays a majority; other values are
// capped.
func quorum(was, before, after int) int {
	if was == fleet.Majority(before) {
		return fleet.Majority(after)
	}
	return min(was, after)
}

// checkGroup adds the refusals, warnings and switchover for one group's change. Each refusal starts with prefix.
func (p *Plan) checkGroup(state fleet.State, c Change, prefix string) {
	name := c.Before.Name
	refuse := func(format string, args ...any) { p.Refused = append(p.Refused, prefix+fmt.Sprintf(format, args...)) }
	rec, recorded := state.Groups[name]
	if !recorded || rec.Phase != fleet.PhaseServing {
		refuse("it is still forming: change its nodes in the spec and apply it, which recreates a group that has never served")
		return
	}
	a := assess.Group(state, name)
	switch {
	case len(c.After.Nodes) == 0:
		refuse("no server would be left to hold the data")
		return
	case state.Dormant(name) != "":
		refuse("%s", state.Dormant(name))
		return
	case plan.Unmoved(state, name) != "":
		refuse("%s", plan.Unmoved(state, name))
		return
	case a.Master == nil:
		refuse("it has no master (%s) and must be serving first; %s", strings.TrimSuffix(a.Reason, "."), recreateAdvice(a))
		return
	case slices.Contains(c.After.Nodes, a.Master.Node):
	case !topology.Of(c.Before.Topology).FailsOver():
		refuse("%s is its master, and topology %q has no automatic failover; make another server the master first, then remove it", p.Node, c.Before.Topology)
		return
	default:
		p.Moves = append(p.Moves, name)
	}
	p.checkCopies(a, c, refuse)
	p.checkWrites(c, refuse)
	p.checkDrained(state, name, refuse)
	if len(c.Before.Sentinel.Nodes) > 0 {
		p.checkSentinels(state, a, c, refuse)
	}
	if len(c.After.Nodes) == 1 {
		p.warn("group %s: %s will be the only server, with no replica to promote if it fails", name, c.After.Nodes[0])
	}
	if p.With != "" && slices.Contains(c.Before.Nodes, p.With) {
		refuse("%s is already a member; choose another node", p.With)
	}
	if p.With != p.Node {
		checkDrainedNewcomer(state, p.With, refuse)
	}
	checkNewcomer(state.Reports[p.With].Report, c.Before, rec, refuse)
}

// recreateAdvice returns recovery advice for a group that has permanently lost its majority.
func recreateAdvice(a fleet.Assessment) string {
	if assess.IsLoading(a) {
		return "wait until its servers have loaded their data"
	}
	return fmt.Sprintf("if the nodes are permanently lost, recreate the group from the remaining data: run redfleet group remove %s, "+
		"then redfleet apply FILE with a spec that lists a node with the data and the new nodes. That loses whatever only the "+
		"missing servers have (the amount is unknown)", a.Name)
}

// checkCopies refuses to remove the only in-sync replica while others are behind. Losing the master
// would then lose acknowledged writes (promise data-wins).
func (p *Plan) checkCopies(a fleet.Assessment, c Change, refuse func(string, ...any)) {
	var leaves, stays, behind []string
	for _, r := range a.Replicas {
		switch {
		case !slices.Contains(c.After.Nodes, r.Node):
			if r.Link == "up" {
				leaves = append(leaves, r.Node)
			}
		case r.Link == "up":
			stays = append(stays, r.Node)
		default:
			behind = append(behind, r.Node)
		}
	}
	if len(leaves) > 0 && len(stays) == 0 && len(behind) > 0 {
		refuse("%s is the only in-sync replica; wait for another to catch up (%s)", p.Node, strings.Join(behind, ", "))
	}
	remains := func(node string) bool { return slices.Contains(c.After.Nodes, node) }
	if why := assess.TooFewInSync(a, len(c.After.Nodes), remains); why != "" && (len(leaves) > 0 || !remains(a.Master.Node)) {
		refuse("%s; wait for another server to join it", why)
	}
}

// checkWrites refuses to leave fewer replicas than min-replicas-to-write, which would block writes
// (hazard D4).
func (p *Plan) checkWrites(c Change, refuse func(string, ...any)) {
	n, _ := strconv.Atoi(c.Before.WithDurability().Value("min-replicas-to-write", "min-slaves-to-write")) // not set: 0
	switch left := len(c.After.Nodes) - 1; {
	case c.Before.IsSynchronous() && left < 2:
		refuse(`durability = "synchronous" needs at least 3 servers; replace the node with --replace-with NODE, or lower the durability first`)
	case n > left:
		refuse("min-replicas-to-write is %d and %s would be left, so the master would refuse writes; replace the node instead: "+
			"--replace-with NODE", n, text.Count(left, "replica"))
	case n == left && n > 0 && len(c.After.Nodes) < len(c.Before.Nodes):
		p.warn("group %s: min-replicas-to-write is %d, which equals the remaining replicas: losing or restarting one blocks all writes until it is back", c.Before.Name, n)
	}
}

// checkSentinels requires the remaining sentinels to be a majority of all voters, which include
// former members until they are forgotten. Removing a working or joining sentinel could otherwise
// make failover impossible (promise one-at-a-time).
func (p *Plan) checkSentinels(state fleet.State, a fleet.Assessment, c Change, refuse func(string, ...any)) {
	ok, works := 0, false
	for _, s := range a.Sentinels {
		switch {
		case !slices.Contains(c.After.Sentinel.Nodes, s.Node):
			works = s.OK || isJoining(state, c.Before, s.Node)
		case s.OK:
			ok++
		}
	}
	known, after := len(c.Before.Sentinel.Nodes), len(c.After.Sentinel.Nodes)
	all := voters(state, c.Before)
	switch need := fleet.Majority(known); {
	case after == 0:
		refuse("no sentinel would be left")
	case works && ok < fleet.Majority(all) && ok >= need:
		refuse("%d of its other sentinels can be reached, but a failover needs %d because removed sentinels still count: wait until they are forgotten", ok, fleet.Majority(all))
	case ok < need && works && ok == known-1:
		refuse("it has %s, and removing one would leave no majority for a failover. First add more to sentinel.nodes and apply the spec",
			text.Count(known, "sentinel"))
	case ok < need:
		refuse("%d of its other sentinels can be reached, but a failover needs %d: bring their nodes back first; %s",
			ok, need, cmp.Or(heldSentinel(state, c.Before.Name), recreateAdvice(a)))
	case after < 3:
		p.warn("group %s: %s cannot tolerate the loss of one, and no node could then be replaced; use 3 (--replace-with NODE)",
			c.Before.Name, text.Count(after, "sentinel"))
	case after%2 == 0:
		p.warn("group %s: %d sentinels tolerate no more failures than %d", c.Before.Name, after, after-1)
	}
}

func checkNewcomer(r fleet.Report, g fleet.GroupSpec, rec fleet.Group, refuse func(string, ...any)) {
	for _, inst := range r.Instances {
		if inst.Group == g.Name && inst.GroupID != "" && inst.GroupID != rec.ID {
			refuse("%s has a directory of another group with the same name (%s, identity %s): move it away first", r.Node, inst.ID, inst.GroupID)
		}
	}
	if r.Node != "" && r.Lacks(g.EngineSpec()) != "" {
		refuse("%s has no usable %s installed", r.Node, g.EngineSpec())
	}
	if why := rec.CannotJoin(g, r); why != "" {
		refuse("%s", why)
	}
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// checkNodes adds the refusals and warnings about the old and new node.
func (p *Plan) checkNodes(state fleet.State) {
	gone := !health.IsOnline(state, p.Node)
	switch {
	case p.With != "" && !state.Reports[p.With].Alive:
		p.Refused = append(p.Refused, fmt.Sprintf("no agent is reporting from %s; join the node first: redfleet join --key FILE --node %s", p.With, p.With))
	case len(p.Groups) == 0 && p.Node == p.With:
		p.Refused = append(p.Refused, fmt.Sprintf("no sentinel lists an old address of %s: there is nothing to do", p.Node))
	case len(p.Groups) == 0:
		meant := ""
		if near, ok := text.Nearest(p.Node, slices.Sorted(maps.Keys(state.Reports))); ok && near != p.Node {
			meant = "; did you mean " + near + "?"
		}
		p.Refused = append(p.Refused, fmt.Sprintf("%s is not in any group, and no sentinel lists it%s", p.Node, meant))
	case gone && p.Node != p.With:
		p.warn("%s is not reporting. If the node returns while its Consul token is still valid, its agent will stop the instances of these "+
			"groups. No files are deleted", p.Node)
	case p.Node != p.With:
		p.warn("%s is online: its instances of these groups will be stopped; no files are deleted", p.Node)
	}
}
