package rotation

import (
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// nodesNeedingKey returns the nodes that need the fleet key: those with an assigned instance or a live
// agent.
func nodesNeedingKey(w fleet.State) []string {
	nodes := nodesWith(w, all, func(instance) bool { return true })
	for node := range w.Reports {
		if isOnline(w, node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Older returns the nodes whose agents cannot read a file with two keys.
func Older(w fleet.State, without []string) []string {
	return slices.DeleteFunc(outside(nodesNeedingKey(w), without), func(node string) bool { return !hasOldAgent(w, node) })
}

// Lacking returns a message naming the nodes without the private key for recipient, or "" if all
// have it.
func Lacking(w fleet.State, recipient string, without []string) string {
	nodes := slices.DeleteFunc(outside(nodesNeedingKey(w), without), func(node string) bool { return slices.Contains(w.Reports[node].Report.Keys, recipient) })
	if len(nodes) == 0 {
		return ""
	}
	how := ""
	if own := nodesWithKey(w, nodes, nil); len(own) > 0 {
		how = "; " + listNames(own) + " must get a node key instead, created from that file with redfleet key machine"
	}
	return "the new key is missing on " + listNames(nodes) + "; copy the key file there, and restart the agent" + how
}

// Needed returns why a key other than recipient is still needed, or "".
func Needed(w fleet.State, secrets []fleet.Secret, recipient string, without []string) string {
	if w.Control.Recipient != recipient || slices.ContainsFunc(secrets, func(s fleet.Secret) bool { return s.Recipient != recipient }) {
		return "secrets in Consul are still encrypted with it; first run redfleet key rotate"
	}
	if nodes := outside(nodesBehind(w, all), without); len(nodes) > 0 {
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
func rekey(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	to := r.Rotation.Recipient
	if err := o.Secrets.Holds(to); err != nil {
		return operation.Wait(r, err.Error())
	}
	if !operation.Begun(r) {
		r, ended := takeOver(w, r)
		if lacking := Lacking(w, to, r.Rotation.Without); lacking != "" {
			return operation.Wait(r, lacking)
		}
		s, due := operation.Advance(w, r, fleet.OperationRunning, "")
		s.Requests, s.Recipient = append(s.Requests, ended...), to
		return s, due
	}
	if waits := whyAhead(w, all); waits != "" {
		return operation.Wait(r, waits)
	}
	s, err := reseal(w, to, o)
	if err != nil {
		return operation.Wait(r, err.Error())
	}
	if len(s.Secrets) > 0 {
		return s, true
	}
	if nodes := outside(nodesBehind(w, all), r.Rotation.Without); len(nodes) > 0 {
		if at := slices.IndexFunc(nodes, func(node string) bool { return !isOnline(w, node) }); at >= 0 {
			return operation.Wait(r, "waiting for "+nodes[at]+", whose agent is not reporting; start it, or run: redfleet key rotate --without "+nodes[at])
		}
		return operation.Wait(r, "waiting for "+listNames(nodes))
	}
	s, _ = operation.Finish(w, r, false, "all secrets are encrypted with the new key; run redfleet key drop to remove the old key from the file")
	s.Requests = append(s.Requests, withoutMarks(w)...)
	s.Events = append(s.Events, operation.Event(w, "", r, "all secrets are now encrypted with key "+to, r.By+" requested operation "+r.ID))
	return s, true
}

// reseal re-encrypts as many secrets as fit in one step.
func reseal(w fleet.State, to string, o operation.Options) (s operation.Step, err error) {
	for _, group := range slices.Sorted(maps.Keys(w.Groups)) {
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
		put(&s, w, sec)
	}
	return s, nil
}

// withoutMarks returns the completed operations, stripped of the encrypted passwords they kept for
// an abort.
func withoutMarks(w fleet.State) (out []fleet.Operation) {
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		if r := w.Requests[id]; r.Phase == fleet.OperationDone && (r.Marks != nil || r.Rotation.Sealed != "") {
			r.Marks = nil
			out = append(out, withoutPassword(r))
		}
	}
	return out
}
