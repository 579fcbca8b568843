package rotation

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// members returns each group's current and planned nodes, sorted.
func members(w fleet.State) map[string][]string {
	of := map[string][]string{}
	for _, g := range w.Spec.Spec.Groups {
		of[g.Name] = slices.Concat(g.Nodes, g.Sentinel.Nodes)
	}
	for node, goal := range w.Goals {
		for _, g := range goal.Instances {
			if g.Assigned == fleet.Running && g.GroupID == w.Groups[g.Group].ID {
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
func nodesWithKey(w fleet.State, nodes, named []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !w.Reports[node].Report.OwnKey && !slices.Contains(named, node) })
}

// Machines returns the nodes for whose node keys a new group's secret is encrypted, or nil.
func Machines(w fleet.State, group string) []string {
	g, _ := w.Spec.Spec.Group(group)
	return slices.Compact(slices.Sorted(slices.Values(nodesWithKey(w, slices.Concat(g.Nodes, g.Sentinel.Nodes), nil))))
}

// Unready returns the nodes' groups whose secrets, in Consul or on disk, cannot yet be decrypted
// with the node key.
func Unready(w fleet.State, nodes []string) (groups []string) {
	for _, i := range instances(w, all) {
		rec := w.Groups[i.goal.Group]
		if slices.Contains(nodes, i.node) && !w.Reports[i.node].Report.OwnKey && (!slices.Contains(rec.Machines, i.node) || i.seen.SecretVersion < rec.CredentialsVersion) {
			groups = append(groups, i.goal.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// hasNodeKey reports whether the node has or is about to get a node key, according to its report or any
// group record.
func hasNodeKey(w fleet.State, node string) bool {
	for _, rec := range w.Groups {
		if slices.Contains(rec.Machines, node) {
			return true
		}
	}
	return w.Reports[node].Report.OwnKey
}

// AnyOwnKey reports whether any node has or is about to get a node key.
func AnyOwnKey(w fleet.State) bool {
	for _, r := range w.Reports {
		if r.Report.OwnKey {
			return true
		}
	}
	for _, rec := range w.Groups {
		if len(rec.Machines) > 0 {
			return true
		}
	}
	return false
}

// sealForMembers encrypts each secret for exactly those members of its group that have or are about to get a
// node key. A node stays a recipient while it is a member, because its report can be lost. A group
// that cannot be updated is skipped, with the reason in waits.
func sealForMembers(w fleet.State, o operation.Options, about []string) (s operation.Step, waits string) {
	if len(about) == 0 && !AnyOwnKey(w) {
		return s, ""
	}
	of := members(w)
	for _, group := range slices.Sorted(maps.Keys(w.Groups)) {
		rec := w.Groups[group]
		if s.Full() || slices.Equal(rec.Machines, nodesWithKey(w, of[group], slices.Concat(rec.Machines, about))) {
			continue
		}
		if lost := whyAhead(w, only(group)); lost != "" {
			waits = lost
			continue
		}
		sec, err := o.Secrets.Of(group)
		if err != nil {
			waits = err.Error()
			continue
		}
		wanted := nodesWithKey(w, of[group], slices.Concat(sec.Machines, about))
		if slices.Equal(wanted, sec.Machines) { // the secret was created with these recipients
			rec.Machines = wanted
			s.Groups = append(s.Groups, rec)
			continue
		}
		sec.Machines = wanted
		if sec, err = o.Secrets.Reseal(sec, sec.Recipient); err != nil {
			waits = err.Error()
			continue
		}
		sec.Version++
		put(&s, w, sec)
	}
	return s, waits
}

// startSealing runs share and opens an operation for any new version, so that briefly lacking it is not
// a fault.
func startSealing(w fleet.State, o operation.Options) (operation.Step, bool) {
	s, _ := sealForMembers(w, o, nil)
	var groups []string
	for _, sec := range s.Secrets {
		groups = append(groups, sec.Group)
	}
	if len(groups) > 0 {
		begun, _ := operation.Advance(w, operation.New(o.ID(), "the coordinator", w.Now, fleet.OperationNodeKeys, groups), fleet.OperationRunning, "")
		s.Requests = begun.Requests
	}
	return s, len(s.Groups) > 0
}

// prepare encrypts the secrets of nodes that hold the fleet key for their node keys too, so that
// the key file can be replaced at any time.
func prepare(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	if !operation.Begun(r) {
		return operation.Advance(w, r, fleet.OperationRunning, "")
	}
	nodes := r.Rotation.Machines
	s, waits := sealForMembers(w, o, nodes)
	if len(s.Groups) > 0 {
		return s, true
	}
	late := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return len(Unready(w, []string{node})) == 0 })
	for _, node := range nodesBehind(w, func(group string) bool { return slices.Contains(r.Groups, group) }) {
		if isOnline(w, node) && !hasOldAgent(w, node) && !slices.Contains(late, node) {
			late = append(late, node)
		}
	}
	switch {
	case len(late) == 0:
		return operation.Finish(w, r, false, describeNodeKeys(r))
	case waits == "":
		waits = "waiting for " + listNames(late)
	}
	return operation.Wait(r, waits)
}

func describeNodeKeys(r fleet.Operation) string {
	if len(r.Rotation.Machines) == 0 {
		return "encryption of secrets for the current nodes of each group"
	}
	return "encryption of secrets for the node keys of " + listNames(r.Rotation.Machines)
}
