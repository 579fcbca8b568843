package coordinator

import (
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// keyOf returns the key to encrypt with. During a rotation, the coordinator holds two.
func (t *term) keyOf(state fleet.State) secret.Key {
	if state.Control == nil {
		return t.key
	}
	return t.key.For(state.Control.Recipient)
}

// staleKey returns a reason if this coordinator missed a key rotation. It must then create no
// group, since agents might be unable to decrypt the password.
func (t *term) staleKey(state fleet.State) string {
	if state.Control == nil || state.Control.Recipient == "" || len(state.Groups) == 0 {
		return ""
	}
	if err := (&secretStore{t: t}).Holds(state.Control.Recipient); err != nil {
		return err.Error()
	}
	return ""
}

// secretStore implements operation.Secrets for one pass.
type secretStore struct {
	t       *term
	state   fleet.State
	entries []consul.Entry
	byKey   map[string][]byte
}

// Of returns a group's secret. It fails while a restore may have lost a newer version.
func (ss *secretStore) Of(group string) (fleet.Secret, error) {
	if ss.byKey == nil {
		if node, found := unreportedNode(ss.state, ss.t.epochs.restored); found {
			return fleet.Secret{}, fmt.Errorf("Consul was restored from an older snapshot, and the agent of %s has not reported since", node)
		}
		ss.byKey = make(map[string][]byte, len(ss.entries))
		for _, e := range ss.entries {
			ss.byKey[e.Key] = e.Value
		}
	}
	key := ss.t.keys.Secret(group)
	s, err := records.Decode[fleet.Secret](key, ss.byKey[key])
	if err == nil && len(s.KeyNodes) > 0 { // its next version has to be signed
		err = ss.Holds(s.Recipient)
	}
	return s, err
}

// Holds implements operation.Secrets.
func (ss *secretStore) Holds(recipient string) error {
	if ss.t.key.Holds(recipient) {
		return nil
	}
	return fmt.Errorf("coordinator %s does not have the key %s; copy the key file to its host and restart it", ss.t.name, recipient)
}

// Generate implements operation.Secrets.
func (ss *secretStore) Generate(s fleet.Secret) (string, error) {
	password, err := secret.GeneratePassword(ss.t.random)
	if err != nil {
		return "", err
	}
	return secret.Encrypt(s.Recipient, password)
}

// Reseal implements operation.Secrets.
func (ss *secretStore) Reseal(s fleet.Secret, recipient string) (fleet.Secret, error) {
	if err := ss.Holds(recipient); err != nil {
		return s, err
	}
	key := ss.t.key.For(recipient).ForNodes(s.KeyNodes)
	var errs [4]error
	for i, sealed := range []*string{&s.Sealed, &s.Next, &s.Former, &s.Sentinel} {
		*sealed, errs[i] = key.Reencrypt(*sealed)
	}
	users, err := s.Users.Resealed(key.Reencrypt)
	s.Users = users
	if err := errors.Join(append(errs[:], err)...); err != nil {
		return s, fmt.Errorf("the password of group %s: %w", s.Group, err)
	}
	if s.TLS, err = pki.Reencrypt(key, s.TLS); err != nil {
		return s, fmt.Errorf("the certificates of group %s: %w", s.Group, err)
	}
	s.Recipient = recipient
	return s, nil
}

// Signed implements operation.Secrets.
func (ss *secretStore) Signed(s fleet.Secret) bool {
	return ss.t.key.Signed(s.Recipient, fleet.SignedSecret, s.Content(), s.Signature)
}

// sealForNodes prepares a secret for writing if nodes have their own keys: it encrypts the content for
// those nodes too, and signs it. A coordinator without the key skips this, since it cannot have
// added anything.
func (t *term) sealForNodes(state fleet.State, s fleet.Secret) (fleet.Secret, error) {
	s.Signature = ""
	if len(s.KeyNodes) == 0 && !rotation.AnyOwnKey(state) || !t.key.Holds(s.Recipient) {
		return s, nil
	}
	s, err := (&secretStore{t: t}).Reseal(s, s.Recipient)
	s.Signature = t.key.For(s.Recipient).Sign(fleet.SignedSecret, s.Content())
	return s, err
}

// addSecrets calls add for a step's secrets and CA, and for the control record if the key changes.
func (t *term) addSecrets(state fleet.State, step operation.Step, add func(key string, record any) error) error {
	for _, s := range step.Secrets {
		s, err := t.sealForNodes(state, s)
		if err != nil {
			return err
		}
		if err := add(t.keys.Secret(s.Group), s); err != nil {
			return err
		}
	}
	if step.Authority != nil {
		if err := add(t.keys.Authority(), step.Authority); err != nil {
			return err
		}
	}
	if step.Recipient == "" {
		return nil
	}
	control := *state.Control
	control.Recipient = step.Recipient
	return add(t.keys.Control(), control)
}

// withUsers adds the spec's users to a new group's secret, so that its first server has them.
func (t *term) withUsers(state fleet.State, sec fleet.Secret) (fleet.Secret, error) {
	spec := state.Spec.Spec.WithDefaults()
	g, _ := spec.Group(sec.Group)
	own := g.WantsOwnUsers()
	if !g.NeedsUsers() {
		return sec, nil
	}
	adopted, err := adoptedUsers(state, g)
	if err != nil {
		return sec, err
	}
	sec.Changed, sec.Users = sec.Version, &fleet.Users{All: adopted, Change: sec.Version, Own: own,
		Default: g.DefaultRules(), NextDefault: g.DefaultRules()}
	if _, marked := state.Spec.Adopt[g.Name]; marked && g.OpensDefault() { // a new group always gets a password
		sec.Users.Open = fleet.DefaultOpen
	}
	return rotation.WithUsers(sec, g.Users, state.Spec.Passwords, &secretStore{t: t, state: state})
}
