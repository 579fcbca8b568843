package coordinator

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func newVault() (*secretStore, fleet.Secret) {
	key := errtest.Value(secret.GenerateKey())
	t := &term{store: &store{daemon: &daemon{key: key, now: time.Now}}}
	t.ca.Authority = errtest.Value(pki.NewAuthority(key, "shop", time.Now()))
	sealed := errtest.Value(secret.Encrypt(key.Recipient(), errtest.Value(secret.NewPassword("a-password-for-this-test"))))
	return &secretStore{t: t}, fleet.Secret{Format: fleet.Format, Group: "main", GroupID: "M", Version: 1, Recipient: key.Recipient(), Sealed: sealed}
}

func TestSecretsAreSignedWhereMachinesHaveKeys(t *testing.T) {
	t.Parallel()
	ss, sec := newVault()
	sec = errtest.Value(ss.Sign(sec, false))
	sec.TLS.Life, sec.TLS.Clients = fleet.DefaultCertificateLife, []fleet.ClientCertificate{{Ends: time.Now()}}
	keyed := fleet.State{Groups: map[string]fleet.Group{"other": {KeyNodes: []string{"n9"}}}}
	if !ss.Signed(errtest.Value(ss.t.sealForNodes(keyed, sec))) {
		t.Error("it is not signed alongside a group with such machines")
	}
	sec.KeyNodes = []string{"n1"}
	written := errtest.Value(records.Decode[fleet.Secret](fleet.KeysOf("shop").Secret("main"), errtest.Value(records.Encode(errtest.Value(ss.t.sealForNodes(fleet.State{}, sec))))))
	forged := written
	if forged.Sealed = sec.Sealed; !ss.Signed(written) || ss.Signed(forged) {
		t.Errorf("signed as written: %v, with another sealed text: %v", ss.Signed(written), ss.Signed(forged))
	}
	if written.KeyNodes = nil; errtest.Value(ss.t.sealForNodes(fleet.State{}, written)).Signature != "" {
		t.Error("it is signed in a fleet without such machines")
	}
}

func TestNoGroupGoesBackToAnEarlierCA(t *testing.T) {
	t.Parallel()
	ss, sec := newVault()
	first := ss.t.ca.Authority
	second := errtest.Value(ss.Take(errtest.Value(pki.NewAuthority(ss.t.key, "shop", time.Now())).Record))
	ss.t.ca.Authority = errtest.Value(pki.DecryptAuthority(ss.t.key, second))
	sec = errtest.Value(ss.Sign(sec, false))
	if ss.Later(first.Record) || ss.Later(second) || errtest.Value(ss.Take(first.Record)).Generation != 2 {
		t.Error("generations do not count up")
	}
	ss.t.ca.Authority = first // as after a restore
	if _, err := ss.Sign(sec, true); err == nil || !ss.Later(sec.TLS.Authority) {
		t.Errorf("the earlier CA signs: %v", err)
	}
	if second.Key = ""; ss.Later(second) {
		t.Error("one that does not open is taken")
	}
}

// TestCAIsRecoveredWithoutTheOldKey restores a CA record from before a key rotation, after the old key was dropped.
func TestCAIsRecoveredWithoutTheOldKey(t *testing.T) {
	t.Parallel()
	ss, sec := newVault()
	leader, old := ss.t, *ss.t.ca.Authority
	sec, leader.key = errtest.Value(ss.Sign(sec, false)), errtest.Value(leader.key.Renewed())
	sec = errtest.Value(ss.Reseal(sec, leader.key.Newest()))
	leader.key, leader.keys = leader.key.For(sec.Recipient).Alone(), fleet.KeysOf("shop")
	entries := []consul.Entry{
		{Key: leader.keys.Authority(), Index: 7, Value: errtest.Value(records.Encode(old.Record))},
		{Key: leader.keys.Secret("main"), Index: 8, Value: errtest.Value(records.Encode(sec))},
	}
	state := fleet.State{Control: &fleet.Control{Recipient: old.Record.Recipient}, Groups: map[string]fleet.Group{"main": {}}}
	if leader.readAuthority(entries, state); leader.ca.unwritten {
		t.Error("a coordinator without the recorded fleet key replaces the CA")
	}
	state.Control.Recipient = sec.Recipient
	leader.readAuthority(entries, state)
	if got, err := ss.Authority(); got != old.Fingerprint() || !leader.ca.unwritten || leader.ca.index != 7 {
		t.Errorf("the CA is %q, want %q, to be written over the old record: %v", got, old.Fingerprint(), err)
	}
}

func TestSentinelPasswordSurvivesKeyRotation(t *testing.T) {
	t.Parallel()
	ss, sec := newVault()
	sec.Sentinel, ss.t.key = sec.Sealed, errtest.Value(ss.t.key.Renewed())
	sec = errtest.Value(ss.Reseal(sec, ss.t.key.Newest()))
	if _, err := ss.t.key.For(sec.Recipient).Alone().Decrypt(sec.Sentinel, sec.Recipient); err != nil {
		t.Errorf("without the old key: %v", err)
	}
}
