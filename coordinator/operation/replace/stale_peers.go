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
func resetStalePeers(w fleet.State, _ operation.Options) (operation.Step, bool) {
	for _, g := range w.Spec.Spec.Groups {
		rec := w.Groups[g.Name]
		if rec.Members == nil || rec.Phase != fleet.PhaseServing || slices.ContainsFunc(Reshapes(w, g.Name), operation.Begun) {
			continue
		}
		c, _ := memberSetOf(w, g.Name)
		if node, addr := c.returned(w); node != "" {
			return newResetOperation(w, g.Name, node, addr, node+" reappeared after its removal; resetting the sentinels again")
		}
		if addr, ok := unrecorded(w, g, rec); ok {
			return newResetOperation(w, g.Name, addr.Host, addr, "resetting the sentinels to forget members removed before the records were rebuilt")
		}
	}
	return operation.Step{}, false
}

// returned finds a removed instance that a sentinel still lists.
func (c memberSet) returned(w fleet.State) (node string, addr fleet.Addr) {
	if c.rec.Members == nil {
		return "", addr
	}
	known := c.stalePeers()
	for _, node := range c.rec.Members.Nodes() {
		for _, inst := range w.Goals[node].Instances {
			if inst.GroupID == c.rec.ID && inst.Assigned == fleet.Held && slices.Contains(known, inst.Addr) {
				return node, inst.Addr
			}
		}
	}
	return "", addr
}

// newResetOperation creates an operation that starts in the forgetting phase.
func newResetOperation(w fleet.State, group, node string, addr fleet.Addr, what string) (operation.Step, bool) {
	m := w.Groups[group].Members
	r := fleet.Operation{Format: fleet.Format, ID: fmt.Sprintf("%s-%d", m.Request, m.Forgets),
		Kind: fleet.OperationReplace, By: "coordinator", At: w.Now, Node: node, Groups: []string{group},
		Phase: fleet.OperationForgetting, Since: w.Now}
	return operation.Step{Requests: []fleet.Operation{r}, Events: []fleet.Event{operation.Event(w, group, r, what,
		"the sentinels still list "+addr.String()+", which is no longer a member")}}, true
}

// unrecorded finds a non-member that the sentinels see as down, in a group whose records were
// rebuilt. Reachable unknown instances are left to the operator.
func unrecorded(w fleet.State, g fleet.GroupSpec, rec fleet.Group) (fleet.Addr, bool) {
	c, ok := memberSetOf(w, g.Name)
	if !ok || !rec.Members.Rebuilt {
		return fleet.Addr{}, false
	}
	var found []fleet.Addr
	for _, s := range c.sentinels {
		for _, e := range c.nonMembers(s) {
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
