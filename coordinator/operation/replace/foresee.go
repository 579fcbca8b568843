package replace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/switchover"
)

// leastSentinels is the fewest sentinels that tolerate one failure.
const leastSentinels = 3

// Foresee returns the reasons to refuse reshaping a serving group, and the node that its master
// must leave, if any. Transient problems are ignored, since the operation waits for them.
func Foresee(w fleet.World, is, want fleet.GroupSpec) (refused []string, moves string) {
	refuse := func(format string, args ...any) { refused = append(refused, fmt.Sprintf(format, args...)) }
	c, _ := circleOf(w, is.Name)
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(want.Nodes, want.Sentinel.Nodes))))
	for _, node := range all {
		comes := slices.Contains(without(want.Nodes, is.Nodes...), node) || slices.Contains(without(want.Sentinel.Nodes, is.Sentinel.Nodes...), node)
		foreseeNode(w, is, node, comes, refuse)
	}
	for _, s := range slices.Concat(c.servers, c.sentinels) {
		if s.inst != nil && s.inst.Under != "" {
			refuse("%s on %s was adopted and still runs under %s, where it is told nothing; restart each such unit by hand once, which moves it to redfleet's", s.inst.ID, s.Node, s.inst.Under)
			break
		}
	}
	c.foreseeLosses(c.withoutIdle(is, want), want, refuse)
	if is.SameMembers(want) {
		return refused, ""
	}
	switch a := assess.Group(w, is.Name); {
	case w.Dormant(is.Name) != "":
		refuse("%s", w.Dormant(is.Name))
	case a.Master == nil:
		refuse("no server is its master now (%s); it must serve first; %s", strings.TrimSuffix(a.Reason, "."), madeAgain(is.Name))
	case slices.Contains(want.Nodes, a.Master.Node):
	case want.Topology != fleet.Sentinel:
		refuse("%s is its master, and nobody takes over in topology %q; make another server the master first, or give the group sentinels", a.Master.Node, want.Topology)
	case want.Sentinel.DownAfter.Std() < switchover.ShortestDownAfter:
		refuse("%s is its master, and cannot be moved without loss while down_after is below %s; raise that in the same spec", a.Master.Node, switchover.ShortestDownAfter)
	default:
		moves = a.Master.Node
	}
	return refused, moves
}

func foreseeNode(w fleet.World, g fleet.GroupSpec, node string, comes bool, refuse func(string, ...any)) {
	switch r, reported := w.Reports[node]; {
	case comes && !r.Alive:
		refuse("no agent reports from %s; have the machine join first: redfleet join --key FILE --node %s", node, node)
	case reported && !r.Report.TellsSettings():
		refuse("the agent on %s is of the first release, which cannot follow such a change; upgrade it", node)
	case comes:
		judgeDrainedNewcomer(w, node, refuse)
		judgeNewcomer(r.Report, g, w.Groups[g.Name], refuse)
	}
}

// foreseeLosses refuses changes that leave a group unable to fail over. An operator can still use
// `node remove`.
func (c circle) foreseeLosses(is, want fleet.GroupSpec, refuse func(string, ...any)) {
	if len(want.Nodes) == 1 && len(is.Nodes) > 1 {
		refuse("this takes its last replica, and %s would hold the only copy of its data; keep one, or take each out by name: redfleet node remove NODE", want.Nodes[0])
	}
	if n := len(want.Sentinel.Nodes); n < leastSentinels && len(without(is.Sentinel.Nodes, want.Sentinel.Nodes...)) > 0 {
		refuse("a sentinel would go, and with %d left the loss of one machine leaves no quorum for a failover; name %d or more under sentinel.nodes", n, leastSentinels)
	}
	var down []string
	for _, s := range c.sentinels {
		if !s.up && slices.Contains(want.Sentinel.Nodes, s.Node) {
			down = append(down, s.Node)
		}
	}
	had, has := len(is.Sentinel.Nodes), len(want.Sentinel.Nodes)
	if needs := want.Sentinel.Quorum; needs > has-len(down) && has-needs < had-is.Sentinel.Quorum {
		refuse("quorum %d of %d could not be met while the sentinel on %s is down, and nothing would fail over; bring it back first", needs, has, strings.Join(down, ", "))
	}
}
