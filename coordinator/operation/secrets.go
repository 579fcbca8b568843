package operation

import "github.com/redfleet/redfleet/internal/fleet"

// Secrets are the groups' sealed passwords, and what the coordinator's key can do with them. No
// kind sees one in clear.
type Secrets interface {
	// Of gives a group's as it stands.
	Of(group string) (fleet.Secret, error)
	// Holds says what to do where the coordinator lacks the key with this public half.
	Holds(recipient string) error
	// Reseal gives one that is sealed for that key, and for the keys of its Machines.
	Reseal(s fleet.Secret, recipient string) (fleet.Secret, error)
}
