// Package spare decides when a dead node is replaced, by a spare or else by the other nodes of its clusters. The result
// is what `redfleet node remove` submits: a spec and its operations. It performs no I/O; package coordinator keeps the
// time and writes the result.
package spare

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// nodesPerFailure is how many nodes a fleet needs for each offline node that counts as an independent failure.
const nodesPerFailure = 50

// Lost is an offline node of a group.
type Lost struct {
	Node string
	// Groups are all groups of the node, and After is their longest replace_after.
	Groups []fleet.GroupSpec
	After  time.Duration
	// Hold is why the node does not count as dead. The countdown starts from the beginning once it is empty.
	Hold string
}

// Find returns the lost nodes of the groups that have replace_after, sorted by name.
func Find(state fleet.State) []Lost {
	if state.Spec == nil || !slices.ContainsFunc(state.Spec.Spec.Groups, func(g fleet.GroupSpec) bool { return g.ReplaceAfter > 0 }) {
		return nil
	}
	return slices.DeleteFunc(offline(state), func(l Lost) bool { return l.After == 0 })
}

// offline returns the offline nodes of all groups, sorted by name.
func offline(state fleet.State) (lost []Lost) {
	groupsOn := map[string][]fleet.GroupSpec{}
	for _, g := range state.Spec.Spec.WithDefaults().Groups {
		for _, node := range g.AllNodes() {
			groupsOn[node] = append(groupsOn[node], g)
		}
	}
	failed := 0
	for _, node := range slices.Sorted(maps.Keys(groupsOn)) {
		if _, joined := state.Reports[node]; !joined || health.IsOnline(state, node) {
			continue
		}
		if !state.Drained(node) {
			failed++
		}
		l := Lost{Node: node, Groups: groupsOn[node]}
		for _, g := range l.Groups {
			l.After = max(l.After, g.ReplaceAfter.Std())
		}
		lost = append(lost, l)
	}
	if len(lost) == 0 {
		return nil
	}
	parts := state.Parts()
	for i, l := range lost {
		switch {
		case state.Drained(l.Node):
			lost[i].Hold = "it is drained"
		case failed > max(1, len(groupsOn)/nodesPerFailure):
			lost[i].Hold = fmt.Sprintf("%d nodes are offline together, which may be a network failure", failed)
		default:
			lost[i].Hold = l.whyNotDead(parts)
		}
	}
	return lost
}

// GroupNames returns the names of the node's groups.
func (l Lost) GroupNames() (names []string) {
	for _, g := range l.Groups {
		names = append(names, g.Name)
	}
	return names
}

// Takeovers returns the group's takeovers, except those whose dead node is a running member again.
func Takeovers(state fleet.State, g fleet.GroupSpec) []fleet.Takeover {
	return slices.DeleteFunc(slices.Clone(state.Groups[g.Name].Takeovers), func(t fleet.Takeover) bool {
		return slices.Contains(g.AllNodes(), t.Node) && health.IsOnline(state, t.Node)
	})
}

// whyNotDead returns a reason unless each group allows a replacement, and its other nodes confirm the failure.
func (l Lost) whyNotDead(parts fleet.Parts) string {
	for _, g := range l.Groups {
		state := parts.Of(g.Name)
		others := slices.DeleteFunc(g.AllNodes(), func(node string) bool { return node == l.Node || health.IsOnline(state, node) })
		switch {
		case g.ReplaceAfter == 0:
			return "it also belongs to group " + g.Name + ", which has no replace_after"
		case state.Groups[g.Name].Phase != fleet.PhaseServing:
			return "group " + g.Name + " is still forming"
		case len(others) > 0:
			return others[0] + " in group " + g.Name + " is offline too"
		case stillRuns(assess.Cluster(state, g.Name), l.Node):
			return "its instances in group " + g.Name + " still respond; check its agent"
		}
	}
	return ""
}

// stillRuns reports whether peers reach an instance on node. The assessment covers only instances that ran at the
// agent's last report. A server that systemd has started since then shows among the master's replicas,
// or is still loading.
func stillRuns(g health.Group, node string) bool {
	for _, i := range slices.Concat(g.Servers, g.Sentinels) {
		assessed := i.Report != nil && i.Report.State == fleet.Running
		feeds := func(peer *health.Instance) bool { return slices.Contains(peer.Report.Redis.Replicas, i.Addr) }
		loads := slices.ContainsFunc(health.Live(g.Servers), func(peer *health.Instance) bool {
			return slices.ContainsFunc(peer.Report.Redis.Peers, func(p fleet.PeerProbe) bool {
				return p.Addr == i.Addr && strings.Contains(p.Error, "LOADING") // the engine's reply
			})
		})
		if i.Node == node && (i.Up || loads || !assessed && slices.ContainsFunc(health.Live(g.Servers), feeds)) {
			return true
		}
	}
	return false
}
