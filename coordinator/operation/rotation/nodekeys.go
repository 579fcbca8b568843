package rotation

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// members returns each group's current and planned nodes, sorted.
func members(state fleet.State) map[string][]string {
	of := map[string][]string{}
	for _, g := range state.Spec.Spec.Groups {
		of[g.Name] = slices.Concat(g.Nodes, g.Sentinel.Nodes)
	}
	for node, goal := range state.Goals {
		for _, g := range goal.Instances {
			if g.Assigned == fleet.Running && g.GroupID == state.Groups[g.Group].ID {
				of[g.Group] = append(of[g.Group], node)
			}
		}
	}
	for group, nodes := range of {
		slices.Sort(nodes)
		of[group] = slices.Compact(nodes)
	}
	return of
}

// nodesWithKey returns the nodes that have a node key or are listed in named.
func nodesWithKey(state fleet.State, nodes, named []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !state.Reports[node].Report.OwnKey && !slices.Contains(named, node) })
}

// KeyNodes returns the nodes for whose node keys a new group's secret is encrypted, or nil.
func KeyNodes(state fleet.State, group string) []string {
	g, _ := state.Spec.Spec.Group(group)
	return slices.Compact(slices.Sorted(slices.Values(nodesWithKey(state, slices.Concat(g.Nodes, g.Sentinel.Nodes), nil))))
}

// Unready returns the nodes' groups whose secrets, in Consul or on disk, cannot yet be decrypted
// with the node key.
func Unready(state fleet.State, nodes []string) (groups []string) {
	for _, i := range health.AllMembers(state) {
		rec := state.Groups[i.Goal.Group]
		ready := slices.Contains(rec.KeyNodes, i.Node) && i.Last.SecretVersion >= rec.CredentialsVersion
		if slices.Contains(nodes, i.Node) && !state.Reports[i.Node].Report.OwnKey && !ready {
			groups = append(groups, i.Goal.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// hasNodeKey reports whether the node has or is about to get a node key, according to its report or any
// group record.
func hasNodeKey(state fleet.State, node string) bool {
	for _, rec := range state.Groups {
		if slices.Contains(rec.KeyNodes, node) {
			return true
		}
	}
	return state.Reports[node].Report.OwnKey
}

// AnyOwnKey reports whether any node has or is about to get a node key.
func AnyOwnKey(state fleet.State) bool {
	for _, r := range state.Reports {
		if r.Report.OwnKey {
			return true
		}
	}
	for _, rec := range state.Groups {
		if len(rec.KeyNodes) > 0 {
			return true
		}
	}
	return false
}

// sealForMembers encrypts each secret for exactly those members of its group that have or are about to get a
// node key. A node stays a recipient while it is a member, because its report can be lost. A group
// that cannot be updated is skipped, with the reason in waits.
func sealForMembers(state fleet.State, o operation.Options, about []string) (s operation.Step, waits string) {
	if len(about) == 0 && !AnyOwnKey(state) {
		return s, ""
	}
	of := members(state)
	for _, group := range slices.Sorted(maps.Keys(state.Groups)) {
		rec := state.Groups[group]
		if s.Full() || slices.Equal(rec.KeyNodes, nodesWithKey(state, of[group], slices.Concat(rec.KeyNodes, about))) {
			continue
		}
		if lost := whyAhead(state, health.Members(state, group)); lost != "" {
			waits = lost
			continue
		}
		sec, err := o.Secrets.Of(group)
		if err != nil {
			waits = err.Error()
			continue
		}
		wanted := nodesWithKey(state, of[group], slices.Concat(sec.KeyNodes, about))
		if slices.Equal(wanted, sec.KeyNodes) { // the secret was created with these recipients
			rec.KeyNodes = wanted
			s.Groups = append(s.Groups, rec)
			continue
		}
		sec.KeyNodes = wanted
		if sec, err = o.Secrets.Reseal(sec, sec.Recipient); err != nil {
			waits = err.Error()
			continue
		}
		sec.Version++
		put(&s, state, sec)
	}
	return s, waits
}

// startSealing runs share and opens an operation for any new version, so that briefly lacking it is not
// a fault.
func startSealing(state fleet.State, o operation.Options) (operation.Step, bool) {
	s, _ := sealForMembers(state, o, nil)
	var groups []string
	for _, sec := range s.Secrets {
		groups = append(groups, sec.Group)
	}
	if len(groups) > 0 {
		begun, _ := operation.Advance(state, operation.New(o.ID(), "the coordinator", state.Now, fleet.OperationNodeKeys, groups), fleet.OperationRunning, "")
		s.Operations = begun.Operations
	}
	return s, len(s.Groups) > 0
}

// prepare encrypts the secrets of nodes that hold the fleet key for their node keys too, so that
// the key file can be replaced at any time.
func prepare(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	if !operation.Begun(op) {
		return operation.Advance(state, op, fleet.OperationRunning, "")
	}
	nodes := op.Rotation.KeyNodes
	s, waits := sealForMembers(state, o, nodes)
	if len(s.Groups) > 0 {
		return s, true
	}
	late := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return len(Unready(state, []string{node})) == 0 })
	members := slices.DeleteFunc(health.AllMembers(state), func(m health.Member) bool { return !slices.Contains(op.Groups, m.Goal.Group) })
	for _, node := range nodesBehind(state, members) {
		if health.IsOnline(state, node) && !keysUnknown(state, node) && !slices.Contains(late, node) {
			late = append(late, node)
		}
	}
	switch {
	case len(late) == 0:
		return operation.Finish(state, op, false, describeNodeKeys(op))
	case waits == "":
		waits = "waiting for " + listNames(late)
	}
	return operation.Wait(op, waits)
}

func describeNodeKeys(op fleet.Operation) string {
	if len(op.Rotation.KeyNodes) == 0 {
		return "encryption of secrets for the current nodes of each group"
	}
	return "encryption of secrets for the node keys of " + listNames(op.Rotation.KeyNodes)
}
