package drain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/text"
)

// Refusals returns one line for each group, except skip, that cannot do without node. Other drained
// nodes count as down.
func Refusals(state fleet.State, node string, skip []string) (lines []string) {
	if !slices.Contains(state.KnownNodes(), node) {
		return []string{"the fleet has no node " + node}
	}
	for _, g := range groupsOn(state, node, skip) {
		if why := g.objection(); why != "" {
			lines = append(lines, g.name+": "+why)
		}
	}
	return lines
}

// objection returns why the group needs the node, or "".
func (g group) objection() string {
	switch {
	case g.state.Spec == nil || !g.state.Parts().Named(g.name):
		return "the group is no longer in the spec; wait for its removal (redfleet operations), or exclude it with --skip"
	case g.isCluster() && !g.state.Site(g.name).Dormant():
		return g.shardLost()
	case g.state.Groups[g.name].Phase != fleet.PhaseServing:
		return "the group is not serving yet"
	case g.state.Site(g.name).Dormant():
		return "this is not the active site, so there is no master to move; the other servers keep running without this node"
	case g.a.Master == nil:
		return "the group has no known master"
	}
	if why := cmp.Or(g.quorumLost(), g.copiesLost()); why != "" {
		return why + g.alsoDrained()
	}
	if why := g.noReturn(); why != "" && g.hasMaster() {
		return why
	}
	if server := g.instanceOnNode(g.servers); server != nil {
		return server.Fixed
	}
	return ""
}

func (g group) noReturn() string {
	if why := g.state.NoReturn(g.name, g.node); why != "" {
		return why + "; continue or roll back the upgrade first"
	}
	return ""
}

// stays reports whether node is neither drained nor being drained.
func (g group) stays(node string) bool { return node != g.node && !g.state.Drained(node) }

func (g group) alsoDrained() string {
	others := slices.DeleteFunc(g.state.DrainedIn(g.name), func(node string) bool { return node == g.node })
	if len(others) == 0 {
		return ""
	}
	return " (already drained: " + strings.Join(others, ", ") + ")"
}

func (g group) quorumLost() string {
	if g.instanceOnNode(g.sentinels) == nil {
		return ""
	}
	left := 0
	for _, s := range g.a.Sentinels {
		if s.OK && g.stays(s.Node) {
			left++
		}
	}
	if need := max(g.a.Quorum.Required, g.a.Quorum.Majority); left < need {
		return fmt.Sprintf("%d of %d sentinels would be left, and a failover needs %d", left, len(g.sentinels), need)
	}
	return g.sharedLost(left)
}

func (g group) copiesLost() string {
	server := g.instanceOnNode(g.servers)
	if server == nil {
		return ""
	}
	replicas := g.count(switchover.Instance.InStep)
	if !g.stays(g.a.Master.Node) { // one replica must be promoted
		switch {
		case replicas == 0:
			return "no copy of its data would be left"
		case g.a.Quorum == nil, server.Goal.Monitor == nil:
			return "the group has no sentinels, so no replica can replace the master on " + g.a.Master.Node
		case g.promotableCount() == 0:
			return "no remaining replica can be promoted yet"
		case server.Goal.Monitor.DownAfter.Std() < switchover.ShortestDownAfter:
			return fmt.Sprintf("a switchover could lose writes while down_after is below %s", switchover.ShortestDownAfter)
		}
		replicas--
	}
	return cmp.Or(tooFew(server.Goal.Config, replicas), assess.TooFewInSync(g.a, len(g.servers), g.stays))
}

func tooFew(config fleet.Directives, replicas int) string {
	if need, _ := strconv.Atoi(cmp.Or(config.Value("min-replicas-to-write"), config.Value("min-slaves-to-write"))); replicas < need {
		return fmt.Sprintf("the master would refuse writes: %s would be left, but durability or min-replicas-to-write requires %d",
			text.Count(replicas, "replica"), need)
	}
	return ""
}

// promotableCount counts the remaining promotable replicas.
func (g group) promotableCount() int { return g.count(switchover.Instance.Promotable) }

func (g group) count(is func(switchover.Instance, fleet.Assessment) bool) (n int) {
	for _, i := range g.servers {
		if g.stays(i.Node) && is(i, g.a) {
			n++
		}
	}
	return n
}
