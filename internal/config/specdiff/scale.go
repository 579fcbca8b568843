package specdiff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Scale is a change to a serving cluster's shards, replicas, instances or nodes.
type Scale struct {
	// Was is the cluster as it runs.
	Group, Was fleet.GroupSpec
	// Does is the effect predicted by ValidateScales.
	Does Scaling
	// Rolled is as in Reshape.
	Rolled bool
}

// Scaling is the effect of a Scale. Instance names have the form n1:6380.
type Scaling struct {
	Refused  []string
	Come, Go []string
	// Slots and Failovers count the slots and masters that move.
	Slots, Failovers int
}

// recreateCluster replaces recreateGroup for clusters.
const recreateCluster = "this cannot change while the cluster is serving. Create a second group, copy the keys to it, and remove this one: " +
	"redfleet group remove"

func recreateAdvice(g fleet.GroupSpec) string {
	if g.Topology == fleet.Cluster {
		return recreateCluster
	}
	return recreateGroup
}

// importAdvice is the way to change a group's topology.
const importAdvice = "Create a second group, move the keys and the proxies' clients to it with " +
	"redfleet import NEW --from ADDRESS --cut-over --move-proxies"

// fixedInCluster returns why a change to, from or within the cluster topology is impossible in
// place, or "".
func fixedInCluster(is, next fleet.GroupSpec) string {
	if is.Topology != next.Topology {
		return fmt.Sprintf("topology is %s, not %s: a cluster stores keys by slot and needs cluster-aware clients or a proxy. "+
			"%s, and then remove this one: redfleet group remove", is.Topology, next.Topology, importAdvice)
	}
	kept := is
	kept.Port, kept.Service, kept.Cluster.Announce = next.Port, next.Service, next.Cluster.Announce
	if why := Differences(is, kept); len(why) > 0 {
		return strings.Join(why, "; ") + "; " + recreateCluster
	}
	return ""
}

// scale records a size change relative to the running cluster, since the stored spec may be ahead.
// It reports whether the group is refused.
func (p *Plan) scale(state fleet.State, old, is, next fleet.GroupSpec) (refused bool) {
	if why := fixedInCluster(is, next); why != "" {
		p.refuse(next.Name, why)
		return true
	}
	l := state.Groups[next.Name].Cluster
	unfinished := l != nil && slices.ContainsFunc(l.Members(), func(s fleet.ShardMember) bool { return s.Leaves }) // even if its operation was lost
	switch {
	case old.SameSize(next) && len(fleet.OpenOperations(state, next.Name, fleet.OperationScale)) > 0:
	case !is.SameSize(next) || unfinished:
		p.Scale = append(p.Scale, Scale{Group: next, Was: is, Rolled: state.InRollout(next.Name)})
	case !old.SameSize(next):
		p.Restated = true
	}
	return false
}

// ValidateScales validates each size change against the current cluster.
func (p *Plan) ValidateScales(predict func(want fleet.GroupSpec) Scaling) {
	for i, s := range p.Scale {
		p.Scale[i].Does = predict(s.Group)
		if len(p.Scale[i].Does.Refused) > 0 {
			p.refuse(s.Group.Name, strings.Join(p.Scale[i].Does.Refused, "; "))
		}
	}
	p.Scale = slices.DeleteFunc(p.Scale, func(s Scale) bool {
		return slices.ContainsFunc(p.refusals, func(l Line) bool { return l.Group == s.Group.Name })
	})
}

// ScaleLines returns a group's size changes, if any.
func (p Plan) ScaleLines(group string) []Line {
	if at := slices.IndexFunc(p.Scale, func(s Scale) bool { return s.Group.Name == group }); at >= 0 {
		return p.Scale[at].Lines()
	}
	return nil
}

// Lines returns a line per changed key, each with the combined effect.
func (s Scale) Lines() []Line {
	lines := Diff(s.Was, s.Was.WithSizeOf(s.Group))
	if len(lines) == 0 {
		lines = []Line{{Group: s.Group.Name, To: "a change that had begun comes to its end"}}
	}
	var does []string
	add := func(n int, text string) {
		if n > 0 {
			does = append(does, text)
		}
	}
	add(len(s.Does.Come), "new: "+strings.Join(s.Does.Come, " "))
	add(s.Does.Slots, fmt.Sprintf("%d slots move with their keys", s.Does.Slots))
	add(s.Does.Failovers, fmt.Sprintf("switchovers: %d", s.Does.Failovers))
	add(len(s.Does.Go), "stopped (directories kept): "+strings.Join(s.Does.Go, " "))
	effect := MovesData
	if len(does) == 0 {
		effect, does = Live, []string{"no instances are added or removed"}
	}
	for i := range lines {
		lines[i].Nodes, lines[i].Effect, lines[i].Reason = nodesOf(s.Group), effect, strings.Join(does, "; ")
	}
	return lines
}
