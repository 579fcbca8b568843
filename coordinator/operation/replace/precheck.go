package replace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// minSentinels is the fewest sentinels that tolerate one failure.
const minSentinels = 3

// Foresee returns the reasons to refuse reshaping a serving group, and the node that its master
// must leave, if any. Transient problems are ignored, since the operation waits for them.
func Foresee(state fleet.State, is, want fleet.GroupSpec) (refused []string, moves string) {
	refuse := func(format string, args ...any) { refused = append(refused, fmt.Sprintf(format, args...)) }
	ms, _ := memberSetOf(state, is.Name)
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(want.Nodes, want.Sentinel.Nodes))))
	for _, node := range all {
		comes := slices.Contains(without(want.Nodes, is.Nodes...), node) || slices.Contains(without(want.Sentinel.Nodes, is.Sentinel.Nodes...), node)
		precheckNode(state, is, node, comes, refuse)
	}
	for _, m := range slices.Concat(ms.servers, ms.sentinels) {
		if m.inst != nil && m.inst.Under != "" {
			refuse("%s on %s was adopted and still runs under %s; %s", m.inst.ID, m.Node, m.inst.Under, fleet.MoveAdvice(m.inst.Group))
			break
		}
	}
	if ClosesSentinels(is, want) {
		precheckClosing(state, is.Name, refuse)
	}
	ms.precheckLosses(ms.withoutIdle(is, want), want, refuse)
	if is.SameMembers(want) {
		return refused, ""
	}
	switch a := assess.Group(state, is.Name); {
	case state.Dormant(is.Name) != "":
		refuse("%s", state.Dormant(is.Name))
	case a.Master == nil:
		refuse("it has no master (%s) and must be serving first; %s", strings.TrimSuffix(a.Reason, "."), recreateAdvice(a))
	case slices.Contains(want.Nodes, a.Master.Node):
	case want.Topology != fleet.Sentinel:
		refuse("%s is its master, and topology %q has no automatic failover; make another server the master first, or add sentinels", a.Master.Node, want.Topology)
	case want.Sentinel.DownAfter.Std() < switchover.ShortestDownAfter:
		refuse("%s is its master, and a switchover could lose writes while down_after is below %s; raise down_after in the same spec", a.Master.Node, switchover.ShortestDownAfter)
	default:
		moves = a.Master.Node
	}
	return refused, moves
}

func precheckNode(state fleet.State, g fleet.GroupSpec, node string, comes bool, refuse func(string, ...any)) {
	switch r := state.Reports[node]; {
	case comes && !r.Alive:
		refuse("no agent is reporting from %s; join the node first: redfleet join --key FILE --node %s", node, node)
	case r.Problem != "":
		refuse("the report of %s cannot be read: %s", node, r.Problem)
	case comes:
		checkDrainedNewcomer(state, node, refuse)
		checkNewcomer(r.Report, g, state.Groups[g.Name], refuse)
	}
}

// precheckLosses refuses changes that leave a group unable to fail over. An operator can still use
// `node remove`.
func (ms memberSet) precheckLosses(is, want fleet.GroupSpec, refuse func(string, ...any)) {
	if len(want.Nodes) == 1 && len(is.Nodes) > 1 {
		refuse("this removes the last replica and leaves the only copy of the data on %s; keep a replica, or remove each one "+
			"explicitly: redfleet node remove NODE", want.Nodes[0])
	}
	if n := len(want.Sentinel.Nodes); n < minSentinels && len(without(is.Sentinel.Nodes, want.Sentinel.Nodes...)) > 0 {
		refuse("this reduces the sentinels to %d, so losing one node would leave no quorum for a failover; list %d or more in sentinel.nodes", n, minSentinels)
	}
	var down []string
	for _, m := range ms.sentinels {
		if !m.up && slices.Contains(want.Sentinel.Nodes, m.Node) {
			down = append(down, m.Node)
		}
	}
	had, has := len(is.Sentinel.Nodes), len(want.Sentinel.Nodes)
	if needs := want.Sentinel.Quorum; needs > has-len(down) && has-needs < had-is.Sentinel.Quorum {
		refuse("quorum %d of %d cannot be met while the sentinel on %s is down, which would prevent failover; bring it back first", needs, has, strings.Join(down, ", "))
	}
}

// checkDrained refuses to remove a live node while another is drained and may go down. Removing a
// dead node costs no redundancy.
func (p *Plan) checkDrained(state fleet.State, group string, refuse func(string, ...any)) {
	drained := slices.DeleteFunc(state.DrainedIn(group), func(node string) bool { return node == p.Node })
	if len(drained) > 0 && health.IsOnline(state, p.Node) {
		refuse("%s is drained and could go down during the change; run redfleet undrain %[1]s first", drained[0])
	}
}

func checkDrainedNewcomer(state fleet.State, node string, refuse func(string, ...any)) {
	if state.Drained(node) {
		refuse("%s is drained and accepts no new instances; run redfleet undrain %[1]s first", node)
	}
}
