package rotation_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (f *fixture) offers(node string, kept fleet.Secret) {
	r := f.W.Reports[node]
	r.Report.Newer = &kept
	f.W.Reports[node] = r
}

func TestAMachineWithItsOwnKeyHandsBackOnlyWhatIsSigned(t *testing.T) {
	t.Parallel()
	names := func(node string) func(*fixture, *fleet.Secret) {
		return func(f *fixture, _ *fleet.Secret) {
			rec := f.W.Groups["main"]
			rec.KeyNodes = []string{node}
			f.W.Groups["main"] = rec
		}
	}
	for name, c := range map[string]struct {
		edit     func(*fixture, *fleet.Secret)
		unsigned bool
	}{
		"another has one":      {names("n1"), true},
		"listed in a record":   {names("n2"), false},
		"listed in the secret": {func(_ *fixture, s *fleet.Secret) { s.KeyNodes = []string{"n2"} }, false},
		"self-reported": {func(f *fixture, _ *fleet.Secret) {
			r := f.W.Reports["n2"]
			r.Report.OwnKey = true
			f.W.Reports["n2"] = r
		}, false},
	} {
		for signature, want := range map[string]bool{"": c.unsigned, "signed": true} {
			f := newFixture(t)
			kept := f.secrets["main"]
			kept.Version, kept.Sealed, kept.Signature = 4, "new@k1", signature
			c.edit(f, &kept)
			f.offers("n2", kept)
			if f.step(); (f.secrets["main"].Sealed == kept.Sealed) != want {
				t.Errorf("%s, signature %q: %+v", name, signature, f.secrets["main"])
			}
		}
	}
}

func TestWhatAnOlderCoordinatorDroppedComesBack(t *testing.T) {
	t.Parallel()
	f := certified(t)
	kept, rec := f.secrets["main"], f.W.Groups["main"]
	kept.Users = &fleet.Users{All: []fleet.User{{UserSpec: fleet.UserSpec{Name: "shop"}}}}
	stripped := kept
	stripped.Version, stripped.TLS, stripped.Users = 3, nil, nil
	rec.CredentialsVersion, rec.Certified, rec.TLS = 3, nil, fleet.TLSMode{Stage: fleet.TLSBoth, Step: 2, Shift: fleet.TLSOffset}
	f.secrets["main"], f.W.Groups["main"] = stripped, rec
	stale := kept
	stale.Version, stale.TLS = 1, &fleet.Certificates{Issuer: fleet.Issuer{Own: "stale"}}
	for name, offer := range map[string]func(){
		"no node offers": func() {},
		"no more":        func() { f.offers("n1", stripped) },
		"the key is off": func() { f.offers("n1", kept); f.keys = nil },
		"one is ahead":   func() { f.offers("n1", kept); f.W.Reports["n3"].Report.Instances[0].SecretVersion = 4 },
	} {
		offer()
		if s := f.step(); len(s.Secrets) > 0 {
			t.Fatalf("%s: %+v", name, s.Secrets)
		}
		f.keys = []string{"k1"}
	}
	stripped.Next = "new@k1"
	f.secrets["main"] = stripped
	f.offers("n1", stale)
	f.offers("n2", kept)
	s := f.step()
	f.holds("1 by own, 2/2")
	f.wants(4, "old@k1", "new@k1", "")
	if !f.W.Groups["main"].UserList.Any() || len(s.Events) != 1 || s.Events[0].Node != "n2" || s.Events[0].Group != "main" {
		t.Errorf("%+v", s)
	}
}

func TestALaterCAIsTakenBack(t *testing.T) {
	t.Parallel()
	f := certified(t)
	kept := f.secrets["main"]
	kept.Version, kept.TLS = 3, kept.TLS.Clone()
	kept.TLS.Authority = fleet.Authority{Chain: "yours", Generation: 1}
	f.offers("n2", kept)
	for range 30 {
		if s := f.step(); s.Authority != nil {
			f.signer.ca = s.Authority.Chain
		}
	}
	if f.holds("1 by yours, 2/2"); f.signer.ca != "yours" {
		t.Errorf("the fleet's CA is %s", f.signer.ca)
	}
}

// TestNoCAIsTakenFromAnOvertakenSecret covers a node with a newer secret, which may name an even
// newer CA.
func TestNoCAIsTakenFromAnOvertakenSecret(t *testing.T) {
	t.Parallel()
	f := certified(t)
	f.secrets["main"].TLS.Authority = fleet.Authority{Chain: "yours", Generation: 1}
	f.W.Groups["main"].Certified.Authority = "yours"
	f.W.Reports["n3"].Report.Instances[0].SecretVersion = 9
	if s := f.step(); s.Authority != nil {
		t.Errorf("while n3 is ahead: %+v", s)
	}
	if s := f.step(); s.Authority == nil {
		t.Errorf("when no node is: %+v", s)
	}
}

func TestOfEqualOffersTheFirstNodesIsTaken(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kept := f.secrets["main"]
	kept.Version = 4
	for node := range f.W.Reports {
		f.offers(node, kept)
	}
	if s := f.step(); len(s.Events) != 1 || s.Events[0].Node != "n1" {
		t.Errorf("%+v", s.Events)
	}
}

func TestLostKeyRotationIsRecovered(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*fixture)
		want string
	}{
		"all secrets have the new key": {func(*fixture) {}, "k2"},
		"the coordinator lacks it":     {func(f *fixture) { f.keys = []string{"k1"} }, ""},
		"nothing was lost":             {func(f *fixture) { f.W.Control.Recipient = "k2" }, ""},
		"no key was ever recorded":     {func(f *fixture) { f.W.Control.Recipient = "" }, ""},
		"there is no group":            {func(f *fixture) { clear(f.W.Groups) }, ""},
		"a secret has the old key": {func(f *fixture) {
			f.W.Groups["more"], f.secrets["more"] = fleet.Group{Name: "more"}, fleet.Secret{Recipient: "k1"}
		}, ""},
		"a rotation is under way": {func(f *fixture) { f.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k1"}) }, ""},
	} {
		f := newFixture(t)
		sec := f.secrets["main"]
		sec.Recipient = "k2"
		f.secrets["main"] = sec
		c.edit(f)
		kind, _ := rotation.Kinds().Of(fleet.OperationRotate)
		if s, due := kind.Own(f.W, operation.Options{Secrets: f}); s.Recipient != c.want || due != (c.want != "") {
			t.Errorf("%s: %v, %+v", name, due, s)
		}
	}
}
