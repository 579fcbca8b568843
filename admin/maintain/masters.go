package maintain

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Master is the node of a group's master. Shard is set in a cluster.
type Master struct {
	Group string `json:"group"`
	Shard int    `json:"shard,omitempty"`
	Node  string `json:"node"`
}

// Subject names the group or the shard.
func (m Master) Subject() string {
	if m.Shard > 0 {
		return fmt.Sprintf("shard %d of %s", m.Shard, m.Group)
	}
	return m.Group
}

// Masters returns the current masters.
func Masters(state fleet.State) (masters []Master) {
	for _, a := range assess.Fleet(state) {
		for _, s := range a.Shards {
			if s.Master != nil && len(s.Slots) > 0 {
				masters = append(masters, Master{a.Name, s.Shard, s.Master.Node})
			}
		}
		if a.Master != nil {
			masters = append(masters, Master{Group: a.Name, Node: a.Master.Node})
		}
	}
	return masters
}

// Moves returns the switchovers that put the masters back where they were, unless preferred_master names other nodes.
// notes explains the masters that cannot go there.
func Moves(state fleet.State, before []Master) (moves []Master, notes []string) {
	parts := state.Parts()
	for _, now := range Masters(state) {
		i := slices.IndexFunc(before, func(m Master) bool { return m.Group == now.Group && m.Shard == now.Shard })
		if i < 0 {
			continue
		}
		own := parts.Of(now.Group)
		g, _ := own.Spec.Spec.Group(now.Group)
		to, why := target(before[i].Node, now.Node, own.PreferredNodes(g), func(node string) string { return whyNot(own, now, node) })
		if to != now.Node {
			moves = append(moves, Master{now.Group, now.Shard, to})
		} else if why != "" {
			notes = append(notes, fmt.Sprintf("the master of %s stays on %s: %s", now.Subject(), now.Node, why))
		}
	}
	return moves, notes
}

// target returns the best node for a master that has moved from was to now, and why a better one cannot have it.
func target(was, now string, preferred []string, whyNot func(node string) string) (node, why string) {
	var ranked []string
	for _, node := range []string{was, now} {
		if slices.Contains(preferred, node) {
			ranked = append(ranked, node)
		}
	}
	for _, node := range slices.Concat(ranked, preferred, []string{was}) {
		if node == now {
			break
		}
		if why = whyNot(node); why == "" {
			return node, ""
		}
	}
	return now, why
}

// whyNot returns why the replica on node cannot replace m, or "".
func whyNot(state fleet.State, m Master, node string) string {
	if m.Shard == 0 {
		return assess.WhyNotSuccessor(state, assess.Group(state, m.Group), node)
	}
	c := shardfailover.ClusterOf(state, m.Group)
	for _, s := range c.Shards {
		if s.Number == m.Shard && slices.ContainsFunc(c.Successors(s), func(i *health.Instance) bool { return i.Node == node }) {
			return ""
		}
	}
	return node + " has no replica of it that can be promoted"
}
