package coordinator

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newVault() (*secretStore, fleet.Secret) {
	key := must(secret.GenerateKey())
	t := &term{store: &store{daemon: &daemon{key: key, now: time.Now}}}
	t.ca.Authority = must(pki.NewAuthority(key, "shop", time.Now()))
	sealed := must(secret.Encrypt(key.Recipient(), must(secret.NewPassword("a-password-for-this-test"))))
	return &secretStore{t: t}, fleet.Secret{Format: fleet.Format, Group: "main", GroupID: "M", Version: 1, Recipient: key.Recipient(), Sealed: sealed}
}

func TestSecretsAreSignedWhereMachinesHaveKeys(t *testing.T) {
	t.Parallel()
	v, sec := newVault()
	sec = must(v.Sign(sec, false))
	sec.TLS.Life, sec.TLS.Clients = fleet.DefaultCertificateLife, []fleet.ClientCertificate{{Ends: time.Now()}}
	keyed := fleet.State{Groups: map[string]fleet.Group{"other": {Machines: []string{"n9"}}}}
	if !v.Signed(must(v.t.sealForNodes(keyed, sec))) {
		t.Error("it is not signed beside a group with such machines")
	}
	sec.Machines = []string{"n1"}
	written := must(records.Decode[fleet.Secret](fleet.KeysOf("shop").Secret("main"), must(records.Encode(must(v.t.sealForNodes(fleet.State{}, sec))))))
	forged := written
	if forged.Sealed = sec.Sealed; !v.Signed(written) || v.Signed(forged) {
		t.Errorf("signed as written: %v, with another sealed text: %v", v.Signed(written), v.Signed(forged))
	}
	if written.Machines = nil; must(v.t.sealForNodes(fleet.State{}, written)).Signature != "" {
		t.Error("it is signed in a fleet without such machines")
	}
}

func TestNoGroupGoesBackToAnEarlierCA(t *testing.T) {
	t.Parallel()
	v, sec := newVault()
	first := v.t.ca.Authority
	second := must(v.Take(must(pki.NewAuthority(v.t.key, "shop", time.Now())).Record))
	v.t.ca.Authority = must(pki.DecryptAuthority(v.t.key, second))
	sec = must(v.Sign(sec, false))
	if v.Later(first.Record) || v.Later(second) || must(v.Take(first.Record)).Generation != 2 {
		t.Error("generations do not count up")
	}
	v.t.ca.Authority = first // as after a restore
	if _, err := v.Sign(sec, true); err == nil || !v.Later(sec.TLS.Authority) {
		t.Errorf("the earlier CA signs: %v", err)
	}
	if second.Key = ""; v.Later(second) {
		t.Error("one that does not open is taken")
	}
}

// TestCAIsRecoveredWithoutTheOldKey restores a CA record from before a key rotation, after the old key was dropped.
func TestCAIsRecoveredWithoutTheOldKey(t *testing.T) {
	t.Parallel()
	v, sec := newVault()
	leader, old := v.t, *v.t.ca.Authority
	sec, leader.key = must(v.Sign(sec, false)), must(leader.key.Renewed())
	sec = must(v.Reseal(sec, leader.key.Newest()))
	leader.key, leader.keys = leader.key.For(sec.Recipient).Alone(), fleet.KeysOf("shop")
	entries := []consul.Entry{
		{Key: leader.keys.Authority(), Index: 7, Value: must(records.Encode(old.Record))},
		{Key: leader.keys.Secret("main"), Index: 8, Value: must(records.Encode(sec))},
	}
	w := fleet.State{Control: &fleet.Control{Recipient: old.Record.Recipient}, Groups: map[string]fleet.Group{"main": {}}}
	if leader.readAuthority(entries, w); leader.ca.unwritten {
		t.Error("a coordinator without the recorded fleet key replaces the CA")
	}
	w.Control.Recipient = sec.Recipient
	leader.readAuthority(entries, w)
	if got, err := v.Authority(); got != old.Fingerprint() || !leader.ca.unwritten || leader.ca.index != 7 {
		t.Errorf("the CA is %q, want %q, to be written over the old record: %v", got, old.Fingerprint(), err)
	}
}
