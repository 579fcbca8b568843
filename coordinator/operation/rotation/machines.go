package rotation

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// members are, by group, the nodes that have or are to get a part in it, sorted.
func members(w fleet.World) map[string][]string {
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

// keyed are those of some nodes whose agents have a key of their own, and those that are named.
func keyed(w fleet.World, nodes, named []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !w.Reports[node].Report.OwnKey && !slices.Contains(named, node) })
}

// Machines are the nodes for whose own keys the secret of a new group is sealed; nil for none.
func Machines(w fleet.World, group string) []string {
	g, _ := w.Spec.Spec.Group(group)
	return slices.Compact(slices.Sorted(slices.Values(keyed(w, slices.Concat(g.Nodes, g.Sentinel.Nodes), nil))))
}

// Unready are the groups of these nodes whose secrets, in Consul or on the node's disk, the node's own key does not open.
func Unready(w fleet.World, nodes []string) (groups []string) {
	for _, i := range instances(w, all) {
		rec := w.Groups[i.goal.Group]
		if slices.Contains(nodes, i.node) && !w.Reports[i.node].Report.OwnKey && (!slices.Contains(rec.Machines, i.node) || i.seen.SecretVersion < rec.CredentialsVersion) {
			groups = append(groups, i.goal.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// ownKey: the node has a key of its own, or is about to. A group's record says so also where the node does not.
func ownKey(w fleet.World, node string) bool {
	for _, rec := range w.Groups {
		if slices.Contains(rec.Machines, node) {
			return true
		}
	}
	return w.Reports[node].Report.OwnKey
}

// AnyOwnKey: some machine of the fleet has a key of its own, or is about to.
func AnyOwnKey(w fleet.World) bool {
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

// share seals each secret for the members of its group that have a key of their own or are about to, and for no
// other node. One that is sealed for stays so while it is a member: its report can be lost. A group for which this cannot
// be done holds up no other; waits says why.
func share(w fleet.World, o operation.Options, about []string) (s operation.Step, waits string) {
	if len(about) == 0 && !AnyOwnKey(w) {
		return s, ""
	}
	of := members(w)
	for _, group := range slices.Sorted(maps.Keys(w.Groups)) {
		rec := w.Groups[group]
		if s.Full() || slices.Equal(rec.Machines, keyed(w, of[group], slices.Concat(rec.Machines, about))) {
			continue
		}
		if lost := ahead(w, only(group)); lost != "" {
			waits = lost
			continue
		}
		sec, err := o.Secrets.Of(group)
		if err != nil {
			waits = err.Error()
			continue
		}
		wanted := keyed(w, of[group], slices.Concat(sec.Machines, about))
		if slices.Equal(wanted, sec.Machines) { // it was made so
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

// ownShare makes an operation of a new version, so that an instance which lacks it for a moment is no fault.
func ownShare(w fleet.World, o operation.Options) (operation.Step, bool) {
	s, _ := share(w, o, nil)
	var groups []string
	for _, sec := range s.Secrets {
		groups = append(groups, sec.Group)
	}
	if len(groups) > 0 {
		begun, _ := operation.Advance(w, operation.New(o.ID(), "the coordinator", w.Now, fleet.RequestMachineKeys, groups), fleet.RequestBegun, "")
		s.Requests = begun.Requests
	}
	return s, len(s.Groups) > 0
}

// prepare has nodes that hold the fleet's key keep secrets which their own keys open too. So the one file can take the
// other's place at any moment.
func prepare(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	if !operation.Begun(r) {
		return operation.Advance(w, r, fleet.RequestBegun, "")
	}
	nodes := r.Rotation.Machines
	s, waits := share(w, o, nodes)
	if len(s.Groups) > 0 {
		return s, true
	}
	late := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return len(Unready(w, []string{node})) == 0 })
	for _, node := range behind(w, func(group string) bool { return slices.Contains(r.Groups, group) }) {
		if heard(w, node) && !older(w, node) && !slices.Contains(late, node) {
			late = append(late, node)
		}
	}
	switch {
	case len(late) == 0:
		return operation.Finish(w, r, false, "done: "+machineWords(r))
	case waits == "":
		waits = "waits for " + some(late)
	}
	return operation.Wait(r, waits)
}

func machineWords(r fleet.Request) string {
	if len(r.Rotation.Machines) == 0 {
		return "secrets are sealed for the machines that their groups have now"
	}
	return "secrets are sealed for the own keys of " + some(r.Rotation.Machines)
}
