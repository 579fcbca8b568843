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
	// Signed: a coordinator has written it just so.
	Signed(s fleet.Secret) bool
}

// Certifier is what the fleet's CA can do with a secret. No kind sees a key in clear.
type Certifier interface {
	// Authority is the CA's fingerprint.
	Authority() (string, error)
	// Take gives the record of the user's CA, once it was seen to open.
	Take(given fleet.Authority) (fleet.Authority, error)
	// Later: it is a CA that the fleet was given after the one that Consul has, and it opens.
	Later(kept fleet.Authority) bool
	// Sign gives a secret whose issuers the CA has signed: with a first one where it had none, and with another as Next.
	Sign(s fleet.Secret, another bool) (fleet.Secret, error)
	// Summary is what the group's record is to tell of a secret that has certificates.
	Summary(s fleet.Secret) (*fleet.Certified, error)
}
