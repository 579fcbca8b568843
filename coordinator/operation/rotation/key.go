package rotation

import (
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// nodesNeedingKey returns the nodes that need the fleet key: those with an assigned instance or a live
// agent.
func nodesNeedingKey(state fleet.State) []string {
	nodes := nodesWith(health.AllMembers(state), func(health.Member) bool { return true })
	for node := range state.Reports {
		if health.IsOnline(state, node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Lacking returns a message naming the nodes without the private key for recipient, or "" if all
// have it.
func Lacking(state fleet.State, recipient string, without []string) string {
	nodes := slices.DeleteFunc(outside(nodesNeedingKey(state), without), func(node string) bool { return slices.Contains(state.Reports[node].Report.Keys, recipient) })
	if len(nodes) == 0 {
		return ""
	}
	how := ""
	if own := nodesWithKey(state, nodes, nil); len(own) > 0 {
		how = "; " + listNames(own) + " must get a node key instead, created from that file with redfleet key machine"
	}
	return "the new key is missing on " + listNames(nodes) + "; copy the key file there, and restart the agent" + how
}

// Needed returns why a key other than recipient is still needed, or "".
func Needed(state fleet.State, secrets []fleet.Secret, recipient string, without []string) string {
	if state.Control.Recipient != recipient || slices.ContainsFunc(secrets, func(s fleet.Secret) bool { return s.Recipient != recipient }) {
		return "secrets in Consul are still encrypted with it; first run redfleet key rotate"
	}
	if nodes := outside(nodesBehind(state, health.AllMembers(state)), without); len(nodes) > 0 {
		return "a secret on the disk of " + listNames(nodes) + " may still be encrypted with it, so servers there could not start without " +
			"Consul; start the agent there, or exclude the node with --without"
	}
	return ""
}

// maxNamed limits the names in a message, to keep records small.
const maxNamed = 10

func listNames(nodes []string) string {
	if len(nodes) > maxNamed {
		return strings.Join(nodes[:maxNamed], ", ") + " and others"
	}
	return strings.Join(nodes, ", ")
}

// rekey re-encrypts each secret and raises its version, so that agents fetch it. It changes no
// instance.
func rekey(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	to := op.Rotation.Recipient
	if err := o.Secrets.Holds(to); err != nil {
		return operation.Wait(op, err.Error())
	}
	if !operation.Begun(op) {
		op, ended := takeOver(state, op)
		if lacking := Lacking(state, to, op.Rotation.Without); lacking != "" {
			return operation.Wait(op, lacking)
		}
		s, due := operation.Advance(state, op, fleet.OperationRunning, "")
		s.Operations, s.Recipient = append(s.Operations, ended...), to
		return s, due
	}
	if waits := whyAhead(state, health.AllMembers(state)); waits != "" {
		return operation.Wait(op, waits)
	}
	s, err := reseal(state, to, o)
	if err != nil {
		return operation.Wait(op, err.Error())
	}
	if len(s.Secrets) > 0 {
		return s, true
	}
	if nodes := outside(nodesBehind(state, health.AllMembers(state)), op.Rotation.Without); len(nodes) > 0 {
		if at := slices.IndexFunc(nodes, func(node string) bool { return !health.IsOnline(state, node) }); at >= 0 {
			return operation.Wait(op, "waiting for "+nodes[at]+", whose agent is not reporting; start it, or skip it, which loses no data: "+
				"redfleet key rotate --without "+nodes[at])
		}
		return operation.Wait(op, "waiting for "+listNames(nodes))
	}
	s, _ = operation.Finish(state, op, false, "all secrets are encrypted with the new key; run redfleet key drop to remove the old key from the file")
	s.Operations = append(s.Operations, withoutMarks(state)...)
	s.Events = append(s.Events, operation.Event(state, "", op, "all secrets are now encrypted with key "+to, op.By+" requested operation "+op.ID))
	return s, true
}

// reseal re-encrypts as many secrets as fit in one step.
func reseal(state fleet.State, to string, o operation.Options) (s operation.Step, err error) {
	for _, group := range slices.Sorted(maps.Keys(state.Groups)) {
		sec, err := o.Secrets.Of(group)
		if err != nil {
			return s, err
		}
		if sec.Recipient == to || s.Full() {
			continue
		}
		if sec, err = o.Secrets.Reseal(sec, to); err != nil {
			return s, err
		}
		sec.Version++
		put(&s, state, sec)
	}
	return s, nil
}

// withoutMarks returns the completed operations, stripped of the encrypted passwords they kept for
// an abort.
func withoutMarks(state fleet.State) (out []fleet.Operation) {
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		if op := state.Operations[id]; op.Phase == fleet.OperationDone && (op.Marks != nil || op.Rotation.Sealed != "") {
			op.Marks = nil
			out = append(out, withoutPassword(op))
		}
	}
	return out
}
