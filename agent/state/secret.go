package state

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Passwords holds a group's decrypted secrets.
type Passwords struct {
	// Secret is the encrypted record. Its Version is 0 if there is none.
	fleet.Secret
	// Shown is the group's password. Other is valid too, during a rotation.
	Shown, Other secret.Password
	// OfSentinels is Secret.Sentinel, or zero.
	OfSentinels secret.Password
	// OfUsers maps user names to their valid passwords.
	OfUsers map[string][]secret.Password
	// Issuer is nil in a group that has never had TLS.
	Issuer *pki.Issuer
}

// Passwords decrypts the group's secret on disk, so that a start does not need Consul (promise
// fail-static). The secret may be older than the goal, but is still valid because a rotation waits
// for this node (promise never-locked-out).
func (s *Store) Passwords(key secret.Key, g fleet.InstanceGoal) (Passwords, error) {
	sec, found, err := s.Secret(g.Group)
	if err != nil || !found || sec.GroupID != g.GroupID {
		return Passwords{}, err
	}
	return OpenSecret(key, sec)
}

// OpenSecret decrypts sec.
func OpenSecret(key secret.Key, sec fleet.Secret) (p Passwords, err error) {
	p.Secret = sec
	p.Shown, err = key.Decrypt(sec.Sealed, sec.Recipient)
	if err == nil && sec.Second() != "" {
		p.Other, err = key.Decrypt(sec.Second(), sec.Recipient)
	}
	if err == nil && sec.Sentinel != "" {
		p.OfSentinels, err = key.Decrypt(sec.Sentinel, sec.Recipient)
	}
	if err == nil && sec.Users != nil {
		p.OfUsers, err = openUsers(key, sec)
	}
	if node := key.Node(); err != nil && node != "" && !slices.Contains(sec.KeyNodes, node) {
		err = fmt.Errorf("%w; no coordinator has encrypted it for the node key of %s yet", err, node)
	}
	if err != nil {
		return Passwords{}, fmt.Errorf("the password of group %s: %w", sec.Group, err)
	}
	if p.Issuer, err = pki.DecryptIssuer(key, sec); err != nil {
		return Passwords{}, err
	}
	return p, nil
}

func openUsers(key secret.Key, sec fleet.Secret) (map[string][]secret.Password, error) {
	all := map[string][]secret.Password{}
	for _, u := range sec.Users.All {
		for _, sealed := range []string{u.Sealed, u.Next + u.Former} {
			if sealed == "" {
				continue
			}
			p, err := key.Decrypt(sealed, sec.Recipient)
			if err != nil {
				return nil, fmt.Errorf("user %s: %w", u.Name, err)
			}
			all[u.Name] = append(all[u.Name], p)
		}
	}
	return all, nil
}
