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
	// Reseal gives one that is sealed for that key, and for the keys of its Machines.
	Reseal(s fleet.Secret, recipient string) (fleet.Secret, error)
}

// Certifier is what the fleet's CA can do with a secret. No kind sees a key in clear.
type Certifier interface {
	// Authority is the CA's fingerprint.
	Authority() (string, error)
	// Take gives the record of the user's CA, once it was seen to open.
	Take(given fleet.Authority) (fleet.Authority, error)
	// Sign gives a secret whose issuers the CA has signed: with a first one where it had none, and with another as Next.
	Sign(s fleet.Secret, another bool) (fleet.Secret, error)
	// Summary is what the group's record is to tell of a secret that has certificates.
	Summary(s fleet.Secret) (*fleet.Certified, error)
}
