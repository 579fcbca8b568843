package operator

import (
	"crypto/rand"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// replaceSecret returns the next version of a secret that cannot be decrypted: the same users, with new passwords and a
// new CA. given holds the resource's own passwords by passwordPath. To the agents it is a rotation that they have missed.
func replaceSecret(old fleet.Secret, key secret.Key, given map[string]string, now time.Time) (s fleet.Secret, err error) {
	next := old.Version + 1
	s = fleet.Secret{Format: fleet.Format, Group: old.Group, GroupID: old.GroupID, Version: next, Changed: next,
		Recipient: key.Recipient()}
	if s.Sealed, err = encryptPassword(key, given[passwordPath("")]); err != nil {
		return s, err
	}
	if old.Users != nil {
		s.Users = old.Users.Copy()
		for i, u := range s.Users.All {
			s.Users.All[i] = fleet.User{UserSpec: u.UserSpec}
			if s.Users.All[i].Sealed, err = encryptPassword(key, given[passwordPath(u.Name)]); err != nil {
				return s, err
			}
		}
	}
	if old.TLS == nil {
		return s, nil
	}
	ca, err := pki.NewAuthority(key, pki.FleetName(s.Group), now)
	if err != nil {
		return s, err
	}
	s.TLS = &fleet.Certificates{CertificatesSpec: old.TLS.CertificatesSpec, Authority: ca.Record, Changed: next, Withdrawn: next}
	s.TLS.Issuer, err = ca.NewIssuer(s.Group, s.Recipient, now)
	return s, err
}

// encryptPassword encrypts the given password, or a generated one if it is empty.
func encryptPassword(key secret.Key, given string) (string, error) {
	password, err := secret.GeneratePassword(rand.Reader)
	if given != "" {
		password, err = secret.NewPassword(given)
	}
	if err != nil {
		return "", err
	}
	return secret.Encrypt(key.Recipient(), password)
}
