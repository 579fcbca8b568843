package rotation

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// This file reads what earlier releases stored.

// recoverSecretParts restores a secret's lost certificates and users from the newest offer. It keeps the
// passwords, so that a rotation can continue.
func recoverSecretParts(state fleet.State, offered []offer, o operation.Options) (operation.Step, bool) {
	slices.SortStableFunc(offered, func(a, b offer) int { return cmp.Compare(b.Version, a.Version) })
	for _, kept := range offered {
		sec, waits := secretOf(state, kept.Group, o)
		if waits != "" || !sec.Lacks(kept.Secret) {
			continue
		}
		sec.TLS, sec.Users = cmp.Or(sec.TLS, kept.TLS), cmp.Or(sec.Users, kept.Users)
		sec.Version++
		if sec, err := o.Secrets.Reseal(sec, sec.Recipient); err == nil {
			return putBack(state, sec, o, fleet.Event{Node: kept.node, What: "recovered the certificates and users in the secret of group " + kept.Group + " from " + kept.node,
				Why: "an older coordinator wrote the secret without them"}), true
		}
	}
	return operation.Step{}, false
}
