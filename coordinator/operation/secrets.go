package operation

import "github.com/redfleet/redfleet/internal/fleet"

// Secrets are the groups' sealed passwords, and what the coordinator's key can do with them. No
// kind sees one in clear.
type Secrets interface {
	// Of gives a group's as it stands.
	Of(group string) (fleet.Secret, error)
	// Holds says what to do where the coordinator lacks the key with this public half.
	Holds(recipient string) error
	// Generate gives a new password, sealed as those of a secret are.
	Generate(s fleet.Secret) (string, error)
	// Reseal gives one that is sealed for that key.
	Reseal(s fleet.Secret, recipient string) (fleet.Secret, error)
}
