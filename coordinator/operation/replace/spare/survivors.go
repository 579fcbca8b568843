package spare

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// maxAdvised limits the offline nodes that get advice, which needs a plan for each.
const maxAdvised = 5

const addSpareAdvice = "join a node, and set " + fleet.SpareLabel + ` = "true" under [labels] in its agent.toml`

func isCluster(g fleet.GroupSpec) bool { return g.Topology == fleet.Cluster }

func usesSurvivors(g fleet.GroupSpec) bool { return g.ReplaceOntoSurvivors }

// withoutSpare returns the replacement if no spare is suitable, or why there is none. skipped has the spares' reasons.
func (l Lost) withoutSpare(state fleet.State, skipped []string) (_ Replacement, blocked string) {
	why := strings.Join(skipped, "; ")
	if why == "" {
		why = "there is no spare"
	}
	switch {
	case slices.ContainsFunc(l.Groups, usesSurvivors):
	case slices.ContainsFunc(l.Groups, isCluster):
		return Replacement{}, why + ", and replace_onto_survivors is not set. " + l.removalAdvice(state)
	case len(skipped) == 0:
		return Replacement{}, why + "; " + addSpareAdvice
	default:
		return Replacement{}, why
	}
	r, err := l.ontoSurvivors(state)
	switch {
	case errors.Is(err, scaling.ErrUnmeasured):
		return Replacement{}, why + "; " + err.Error()
	case err != nil:
		return Replacement{}, fmt.Sprintf("%s, and its servers cannot move to the other nodes: %s. %s",
			why, err, l.replaceAdvice())
	}
	r.Skipped = skipped
	return r, ""
}

// ontoSurvivors plans the removal of the node from its clusters, with a new replica for each of its servers.
func (l Lost) ontoSurvivors(state fleet.State) (Replacement, error) {
	for _, g := range l.Groups {
		switch {
		case len(g.Sentinel.Nodes) > 0:
			return Replacement{}, fmt.Errorf("it also belongs to Sentinel group %s, whose quorum would shrink", g.Name)
		case !usesSurvivors(g):
			return Replacement{}, fmt.Errorf("it also belongs to group %s, which has no replace_onto_survivors", g.Name)
		}
	}
	r, reserved := Replacement{Spec: *state.Spec}, scaling.Reserved{}
	r.Spec.Spec.Groups = slices.Clone(r.Spec.Spec.Groups)
	for _, g := range l.Groups {
		rebuild, err := scaling.OntoSurvivors(state, g, l.Node, reserved)
		if err != nil {
			return Replacement{}, fmt.Errorf("in cluster %s, %w", g.Name, err)
		}
		for _, replica := range rebuild.Replicas {
			r.Onto = append(r.Onto, replica.Node)
		}
		at := slices.IndexFunc(r.Spec.Spec.Groups, func(stored fleet.GroupSpec) bool { return stored.Name == g.Name })
		r.Spec.Spec.Groups[at].Nodes = scaling.Without(g, l.Node).Nodes
		op := operation.New("", requester, state.Now, fleet.OperationScale, []string{g.Name})
		op.Code, op.Node = fleet.CodeAutoReplace, l.Node
		op.Result, _ = json.Marshal(rebuild) // only strings and numbers
		r.Operations = append(r.Operations, op)
	}
	if wrong := operation.NewlyWrong(state.Spec.Spec, r.Spec.Spec); wrong != "" {
		return Replacement{}, fmt.Errorf("the spec would be invalid (%s)", wrong)
	}
	r.Onto = slices.Compact(slices.Sorted(slices.Values(r.Onto)))
	return r, nil
}

// supersedes reports whether op is an earlier replacement in one of the node's clusters that waits for the node, and so
// can finish only if the next replacement takes it over.
func (l Lost) supersedes(op fleet.Operation) bool {
	running := operation.Begun(op) && !op.Halted && op.Paused == ""
	scaled := func(g fleet.GroupSpec) bool { return usesSurvivors(g) && slices.Contains(op.Groups, g.Name) }
	return running && op.Code == fleet.CodeAutoReplace && slices.ContainsFunc(l.Groups, scaled)
}

// replaceAdvice names the command that moves the node's instances to a new node.
func (l Lost) replaceAdvice() string {
	return "If it is permanently lost, add a node with redfleet join, and run: " +
		"redfleet node remove " + l.Node + " --replace-with NODE"
}

// removalAdvice names the command that restores the redundancy of the node's groups. It asks for a new node only if
// the others cannot take over.
func (l Lost) removalAdvice(state fleet.State) string {
	for _, g := range l.Groups {
		if !isCluster(g) || len(scaling.Scale(state, scaling.Without(g, l.Node)).Refused) > 0 {
			return l.replaceAdvice()
		}
	}
	return "If it is permanently lost and the other nodes have enough memory, rebuild its servers there: " +
		"redfleet node remove " + l.Node
}

// Advice names a command for each cluster node that is offline and has no countdown, or that has returned after its
// replacement. It covers one group, or all if group is empty.
func Advice(state fleet.State, group string) (out []fleetstatus.Advice) {
	if state.Spec == nil || !slices.ContainsFunc(state.Spec.Spec.Groups, isCluster) {
		return nil
	}
	shown := func(g fleet.GroupSpec) bool { return isCluster(g) && (group == "" || g.Name == group) }
	lost := slices.DeleteFunc(offline(state), func(l Lost) bool {
		return !slices.ContainsFunc(l.Groups, shown) || state.Drained(l.Node) || l.After > 0 && l.Hold == ""
	})
	for _, l := range lost[:min(len(lost), maxAdvised)] {
		runs := func(g fleet.GroupSpec) bool { return stillRuns(assess.Cluster(state, g.Name), l.Node) }
		if l.whyBusy(state) == "" && l.whyLastCopy(state) == "" && !slices.ContainsFunc(l.Groups, runs) {
			out = append(out, fleetstatus.Advice{Node: l.Node, Text: "node " + l.Node + " is offline. " + l.removalAdvice(state)})
		}
	}
	for _, g := range state.Spec.Spec.Groups {
		if shown(g) {
			out = append(out, returned(state, g)...)
		}
	}
	return out
}

// returned explains how to add the nodes that are online again after they were replaced in a cluster.
func returned(state fleet.State, g fleet.GroupSpec) (out []fleetstatus.Advice) {
	for _, t := range state.Groups[g.Name].Takeovers {
		listed := slices.ContainsFunc(out, func(a fleetstatus.Advice) bool { return a.Node == t.Node })
		if listed || slices.Contains(g.Nodes, t.Node) || !health.IsOnline(state, t.Node) || state.IsSpare(t.Node) {
			continue
		}
		command := "redfleet cluster scale " + g.Name + " --nodes " + strings.Join(append(slices.Clone(g.Nodes), t.Node), ",")
		if slices.Contains(g.Nodes, t.Spare) {
			command = "redfleet node remove " + t.Spare + " --replace-with " + t.Node
		}
		out = append(out, fleetstatus.Advice{Node: t.Node, Text: fmt.Sprintf("node %s is back, but was replaced automatically "+
			"in cluster %s; its files are kept. To add it again, run: %s", t.Node, g.Name, command)})
	}
	return out
}
