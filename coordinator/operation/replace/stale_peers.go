package replace

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// resetStalePeers starts automatic sentinel resets if a former member was rediscovered (hazard S4). That
// happens when a removed node restarts its old instances before its agent reaches Consul. After
// records were rebuilt, it also covers unrecorded former members.
func resetStalePeers(state fleet.State, _ operation.Options) (operation.Step, bool) {
	for _, g := range state.Spec.Spec.Groups {
		rec := state.Groups[g.Name]
		if rec.Members == nil || rec.Phase != fleet.PhaseServing || slices.ContainsFunc(Reshapes(state, g.Name), operation.Begun) {
			continue
		}
		ms, _ := memberSetOf(state, g.Name)
		if node, addr := ms.returned(state); node != "" {
			return newResetOperation(state, g.Name, node, addr, node+" reappeared after its removal; resetting the sentinels again")
		}
		if addr, ok := unrecorded(state, g, rec); ok {
			return newResetOperation(state, g.Name, addr.Host, addr, "resetting the sentinels to forget members removed before the records were rebuilt")
		}
	}
	return operation.Step{}, false
}

// returned finds a removed instance that a sentinel still lists.
func (ms memberSet) returned(state fleet.State) (node string, addr fleet.Addr) {
	if ms.rec.Members == nil {
		return "", addr
	}
	known := ms.stalePeers()
	for _, node := range ms.rec.Members.Nodes() {
		for _, inst := range state.Goals[node].Instances {
			if inst.GroupID == ms.rec.ID && inst.Assigned == fleet.Held && slices.Contains(known, inst.Addr) {
				return node, inst.Addr
			}
		}
	}
	return "", addr
}

// newResetOperation creates an operation that starts in the forgetting phase.
func newResetOperation(state fleet.State, group, node string, addr fleet.Addr, what string) (operation.Step, bool) {
	m := state.Groups[group].Members
	op := fleet.Operation{Format: fleet.Format, ID: fmt.Sprintf("%s-%d", m.Request, m.Forgets),
		Kind: fleet.OperationReplace, By: "coordinator", At: state.Now, Node: node, Groups: []string{group},
		Phase: fleet.OperationForgetting, Since: state.Now}
	return operation.Step{Operations: []fleet.Operation{op}, Events: []fleet.Event{operation.Event(state, group, op, what,
		"the sentinels still list "+addr.String()+", which is no longer a member")}}, true
}

// unrecorded finds a non-member that the sentinels see as down, in a group whose records were
// rebuilt. Reachable unknown instances are left to the operator.
func unrecorded(state fleet.State, g fleet.GroupSpec, rec fleet.Group) (fleet.Addr, bool) {
	ms, ok := memberSetOf(state, g.Name)
	if !ok || !rec.Members.Rebuilt {
		return fleet.Addr{}, false
	}
	var found []fleet.Addr
	for _, m := range ms.sentinels {
		for _, e := range ms.nonMembers(m) {
			if !down(e.Flags) {
				return fleet.Addr{}, false
			}
			found = append(found, e.Addr)
		}
	}
	if len(found) == 0 {
		return fleet.Addr{}, false
	}
	return found[0], true
}
