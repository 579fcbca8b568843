package state_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func newKey(t *testing.T) secret.Key {
	t.Helper()
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	return key
}

// TestPassword checks that a stored secret of any version is used if its group ID matches. Version
// 0 means that it must be fetched.
func TestPassword(t *testing.T) {
	t.Parallel()
	key, other := newKey(t), newKey(t)
	password, err := secret.NewPassword("a-password-of-the-group")
	errtest.Must(t, err)
	sealed, err := secret.Encrypt(key.Recipient(), password)
	errtest.Must(t, err)
	kept := fleet.Secret{Format: fleet.Format, Group: "main", GroupID: "g1", Version: 3, Recipient: key.Recipient(), Sealed: sealed}
	for _, c := range []struct {
		name    string
		goal    fleet.InstanceGoal
		key     secret.Key
		version int
		message string
	}{
		{"the goal's version", fleet.InstanceGoal{Group: "main", GroupID: "g1", SecretVersion: 3}, key, 3, ""},
		{"a later one than the goal's", fleet.InstanceGoal{Group: "main", GroupID: "g1", SecretVersion: 2}, key, 3, ""},
		{"an older one than the goal's", fleet.InstanceGoal{Group: "main", GroupID: "g1", SecretVersion: 4}, key, 3, ""},
		{"of another group of that name", fleet.InstanceGoal{Group: "main", GroupID: "g2", SecretVersion: 3}, key, 0, ""},
		{"of a group that has none here", fleet.InstanceGoal{Group: "more", GroupID: "", SecretVersion: 0}, key, 0, ""},
		{"another fleet's key", fleet.InstanceGoal{Group: "main", GroupID: "g1", SecretVersion: 3}, other, 0, "the password of group main"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			store, err := state.Open(t.TempDir())
			errtest.Must(t, err)
			errtest.Must(t, store.SaveSecret(kept))
			got, err := store.Passwords(c.key, c.goal)
			version := got.Version
			if version != c.version || (err != nil) != (c.message != "") {
				t.Fatalf("version %d, error %v; want %d", version, err, c.version)
			}
			if err != nil && !strings.Contains(err.Error(), c.message) {
				t.Errorf("%v does not say %q", err, c.message)
			}
			if version > 0 && (got.Shown.Reveal() != password.Reveal() || !got.Other.IsZero()) {
				t.Error("the password is another one")
			}
		})
	}
}

// TestDamagedSecret checks that an unreadable secret is an error, not a missing secret.
func TestDamagedSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := state.Open(dir)
	errtest.Must(t, err)
	errtest.Must(t, store.SaveSecret(fleet.Secret{Format: fleet.Format, Group: "main"}))
	files, err := filepath.Glob(filepath.Join(dir, "secret-*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files of the secret: %v, %v", files, err)
	}
	errtest.Must(t, os.WriteFile(files[0], []byte("{"), 0o600))
	if got, err := store.Passwords(newKey(t), fleet.InstanceGoal{Group: "main"}); err == nil {
		t.Errorf("version %d and no error", got.Version)
	}
}

// TestSecondPassword checks that both passwords of a rotation are decrypted, or neither.
func TestSecondPassword(t *testing.T) {
	t.Parallel()
	key := newKey(t)
	seal := func(text string) string {
		p, _ := secret.NewPassword(text)
		sealed, _ := secret.Encrypt(key.Recipient(), p)
		return sealed
	}
	for _, sec := range []fleet.Secret{{Sealed: seal("one"), Next: seal("two")}, {Sealed: seal("one"), Former: seal("two")}} {
		if p, err := state.OpenSecret(key, sec); err != nil || p.Shown.Reveal() != "one" || p.Other.Reveal() != "two" {
			t.Errorf("not both: %v", err)
		}
	}
	for _, sec := range []fleet.Secret{{Sealed: "damaged", Next: seal("two")}, {Sealed: seal("one"), Next: "damaged"}} {
		if _, err := state.OpenSecret(key, sec); err == nil {
			t.Error("half of it was taken")
		}
	}
}

// TestPasswordsOfUsers checks that all user passwords are decrypted, or none.
func TestPasswordsOfUsers(t *testing.T) {
	t.Parallel()
	key := newKey(t)
	seal := func(text string) string {
		p, _ := secret.NewPassword(text)
		sealed, _ := secret.Encrypt(key.Recipient(), p)
		return sealed
	}
	sec := fleet.Secret{Sealed: seal("group"), Users: &fleet.Users{All: []fleet.User{
		{UserSpec: fleet.UserSpec{Name: "shop"}, Sealed: seal("one"), Next: seal("two")},
		{UserSpec: fleet.UserSpec{Name: "certified", Certificate: true}},
	}}}
	p, err := state.OpenSecret(key, sec)
	if shop := p.OfUsers["shop"]; err != nil || len(p.OfUsers) != 1 || len(shop) != 2 || shop[0].Reveal() != "one" || shop[1].Reveal() != "two" {
		t.Errorf("%v, %v", p.OfUsers, err)
	}
	sec.Users.All[0].Next = "damaged"
	if _, err := state.OpenSecret(key, sec); err == nil || !strings.Contains(err.Error(), "user shop") {
		t.Errorf("with a damaged one: %v", err)
	}
}

// TestNotSealedForAMachineYet checks that this error is returned only for a node key that the
// secret does not list.
func TestNotSealedForAMachineYet(t *testing.T) {
	t.Parallel()
	fleets := newKey(t)
	own, err := fleets.OfNode("n1")
	errtest.Must(t, err)
	for _, c := range []struct {
		key      secret.Key
		named    string
		reported bool
	}{{own, "n2", true}, {own, "n1", false}, {fleets, "n2", false}} {
		_, err := state.OpenSecret(c.key, fleet.Secret{Sealed: "damaged", KeyNodes: []string{c.named}})
		if err == nil || strings.Contains(err.Error(), "no coordinator has encrypted it") != c.reported {
			t.Errorf("the key of %q, a secret for %s: %v", c.key.Node(), c.named, err)
		}
	}
}
