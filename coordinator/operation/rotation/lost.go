package rotation

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// recoverLostState recovers rotation state that Consul has lost.
func recoverLostState(state fleet.State, o operation.Options) (operation.Step, bool) {
	kept := offers(state, o)
	if s, due := recoverSecret(state, kept, o); due {
		return s, true
	}
	if s, due := recoverSecretParts(state, kept, o); due {
		return s, true
	}
	if s, due := followKey(state, o); due {
		return s, true
	}
	return resume(state, o)
}

// followKey recovers a rotation of the fleet key that a restored Consul has lost. The secrets have then come back from
// the agents, all encrypted with the new key, while the control record names the old one.
func followKey(state fleet.State, o operation.Options) (s operation.Step, due bool) {
	rekeys := func(op fleet.Operation) bool { return op.Kind == fleet.OperationRekey }
	if state.Control == nil || state.Control.Recipient == "" || slices.ContainsFunc(operation.Open(state), rekeys) {
		return s, false
	}
	for group := range state.Groups {
		sec, _ := o.Secrets.Of(group) // on error, Recipient is empty
		if sec.Recipient == state.Control.Recipient || o.Secrets.Holds(sec.Recipient) != nil {
			return operation.Step{}, false
		}
		s.Recipient = sec.Recipient
	}
	s.Events = []fleet.Event{{At: state.Now, What: "recovered from the agents: the fleet key is " + s.Recipient,
		Why: "Consul was restored from a snapshot that is older than the key rotation"}}
	return s, s.Recipient != ""
}

// offer is a secret kept by a member of its group.
type offer struct {
	node string
	fleet.Secret
}

// offers returns the valid offers, sorted by node. Ciphertext is not bound to a group, so an offer
// from a node that cannot decrypt all secrets anyway needs a coordinator's signature.
func offers(state fleet.State, o operation.Options) (found []offer) {
	for node, r := range state.Reports {
		if r.Report.Newer != nil {
			found = append(found, offer{node, *r.Report.Newer})
		}
	}
	slices.SortFunc(found, func(a, b offer) int { return cmp.Compare(a.node, b.node) })
	return slices.DeleteFunc(found, func(kept offer) bool {
		id := state.Groups[kept.Group].ID
		member := slices.ContainsFunc(state.Goals[kept.node].Instances, func(g fleet.InstanceGoal) bool { return g.GroupID == id && g.Assigned == fleet.Running })
		needsSignature := len(kept.KeyNodes) > 0 || hasNodeKey(state, kept.node)
		return !member || kept.GroupID != id || needsSignature && !o.Secrets.Signed(kept.Secret)
	})
}

// recoverSecret stores an offered secret that is newer than Consul's, as happens after a restore from a
// snapshot that predates a rotation.
func recoverSecret(state fleet.State, offered []offer, o operation.Options) (operation.Step, bool) {
	for _, kept := range offered {
		if kept.Version <= state.Groups[kept.Group].CredentialsVersion {
			continue
		}
		if _, err := o.Secrets.Reseal(kept.Secret, kept.Recipient); err != nil { // this coordinator cannot decrypt it
			continue
		}
		return putBack(state, kept.Secret, o, fleet.Event{Node: kept.node, What: "recovered the secret of group " + kept.Group + " from " + kept.node,
			Why: "Consul had an older secret: it was restored from a snapshot taken before a rotation"}), true
	}
	return operation.Step{}, false
}

func putBack(state fleet.State, sec fleet.Secret, o operation.Options, event fleet.Event) operation.Step {
	event.At, event.Group = state.Now, sec.Group
	s := operation.Step{Events: []fleet.Event{event}}
	put(&s, state, sec)
	if sec.TLS != nil {
		s.Groups[0].Certified, _ = o.Certifier.Summary(sec)
	}
	return s
}

// resume continues a rotation whose operation was lost, so that no second password stays valid. The
// grace period restarts.
func resume(state fleet.State, o operation.Options) (operation.Step, bool) {
	two := map[string]bool{}
	for name, rec := range state.Groups {
		if (rec.TwoPasswords || len(rec.UserList.Rotating) > 0) && serves(state, name) && !state.Rotates(name) {
			two[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(two)) {
		if sec, err := o.Secrets.Of(name); err == nil {
			var how fleet.Rotation
			if rec := state.Groups[name]; !rec.TwoPasswords {
				how.User = rec.UserList.Rotating[0]
			}
			sec, _ = sec.OfUser(how.User)
			how.Back, how.Grace = sec.Back, sec.Grace
			op := operation.New(o.ID(), "the coordinator", state.Now, how.Kind(), []string{name})
			op.Rotation = how
			return operation.Advance(state, op, phaseOf(sec), "")
		}
	}
	return operation.Step{}, false
}
