package operation

import "github.com/redfleet/redfleet/internal/fleet"

// Secrets operates on the groups' encrypted secrets without exposing plaintext.
type Secrets interface {
	// Of returns a group's stored secret.
	Of(group string) (fleet.Secret, error)
	// Holds returns an error if the coordinator lacks recipient's private key.
	Holds(recipient string) error
	// Generate returns a new password, encrypted for the same keys as s.
	Generate(s fleet.Secret) (string, error)
	// Reseal re-encrypts s for recipient and s.Machines.
	Reseal(s fleet.Secret, recipient string) (fleet.Secret, error)
	// Signed reports whether s has a valid coordinator signature.
	Signed(s fleet.Secret) bool
}

// Certifier operates the fleet CA without exposing private keys.
type Certifier interface {
	// Authority returns the CA's fingerprint.
	Authority() (string, error)
	// Take verifies that a user-supplied CA can be decrypted and returns its record.
	Take(given fleet.Authority) (fleet.Authority, error)
	// Later reports whether kept is newer than the CA in Consul and can be decrypted.
	Later(kept fleet.Authority) bool
	// Sign signs s's issuers with the CA, creating the first if needed. If another is set, it adds
	// a Next issuer.
	Sign(s fleet.Secret, another bool) (fleet.Secret, error)
	// Summary returns the certificate details of s for the group's record.
	Summary(s fleet.Secret) (*fleet.Certified, error)
}
