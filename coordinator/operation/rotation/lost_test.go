package rotation_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (to *town) offers(node string, kept fleet.Secret) {
	r := to.W.Reports[node]
	r.Report.Newer = &kept
	to.W.Reports[node] = r
}

func TestAMachineWithItsOwnKeyHandsBackOnlyWhatIsSigned(t *testing.T) {
	t.Parallel()
	names := func(node string) func(*town, *fleet.Secret) {
		return func(to *town, _ *fleet.Secret) {
			rec := to.W.Groups["main"]
			rec.Machines = []string{node}
			to.W.Groups["main"] = rec
		}
	}
	for name, c := range map[string]struct {
		edit     func(*town, *fleet.Secret)
		unsigned bool
	}{
		"another has one":    {names("n1"), true},
		"a record says so":   {names("n2"), false},
		"the secret says so": {func(_ *town, s *fleet.Secret) { s.Machines = []string{"n2"} }, false},
		"it says so": {func(to *town, _ *fleet.Secret) {
			r := to.W.Reports["n2"]
			r.Report.OwnKey = true
			to.W.Reports["n2"] = r
		}, false},
	} {
		for signature, want := range map[string]bool{"": c.unsigned, "signed": true} {
			to := newTown(t)
			kept := to.secrets["main"]
			kept.Version, kept.Sealed, kept.Signature = 4, "new@k1", signature
			c.edit(to, &kept)
			to.offers("n2", kept)
			if to.step(); (to.secrets["main"].Sealed == kept.Sealed) != want {
				t.Errorf("%s, signature %q: %+v", name, signature, to.secrets["main"])
			}
		}
	}
}

func TestWhatAnOlderCoordinatorDroppedComesBack(t *testing.T) {
	t.Parallel()
	to := certified(t)
	kept, rec := to.secrets["main"], to.W.Groups["main"]
	kept.Users = &fleet.Users{All: []fleet.User{{UserSpec: fleet.UserSpec{Name: "shop"}}}}
	stripped := kept
	stripped.Version, stripped.TLS, stripped.Users = 3, nil, nil
	rec.CredentialsVersion, rec.Certified, rec.TLS = 3, nil, fleet.TLSMode{Stage: fleet.TLSBoth, Step: 2, Shift: fleet.TLSOffset}
	to.secrets["main"], to.W.Groups["main"] = stripped, rec
	stale := kept
	stale.Version, stale.TLS = 1, &fleet.Certificates{Issuer: fleet.Issuer{Own: "stale"}}
	for name, offer := range map[string]func(){
		"nobody offers":  func() {},
		"no more":        func() { to.offers("n1", stripped) },
		"the key is off": func() { to.offers("n1", kept); to.keys = nil },
		"one is ahead":   func() { to.offers("n1", kept); to.W.Reports["n3"].Report.Instances[0].SecretVersion = 4 },
	} {
		offer()
		if s := to.step(); len(s.Secrets) > 0 {
			t.Fatalf("%s: %+v", name, s.Secrets)
		}
		to.keys = []string{"k1"}
	}
	stripped.Next = "new@k1"
	to.secrets["main"] = stripped
	to.offers("n1", stale)
	to.offers("n2", kept)
	s := to.step()
	to.holds("1 by own, 2/2")
	to.wants(4, "old@k1", "new@k1", "")
	if !to.W.Groups["main"].Roster.Any() || len(s.Events) != 1 || s.Events[0].Node != "n2" || s.Events[0].Group != "main" {
		t.Errorf("%+v", s)
	}
}

func TestALaterCAIsTakenBack(t *testing.T) {
	t.Parallel()
	to := certified(t)
	kept := to.secrets["main"]
	kept.Version, kept.TLS = 3, kept.TLS.Clone()
	kept.TLS.Authority = fleet.Authority{Chain: "yours", Generation: 1}
	to.offers("n2", kept)
	for range 30 {
		if s := to.step(); s.Authority != nil {
			to.signer.ca = s.Authority.Chain
		}
	}
	if to.holds("1 by yours, 2/2"); to.signer.ca != "yours" {
		t.Errorf("the fleet's CA is %s", to.signer.ca)
	}
}

// TestNoCAIsTakenFromAnOvertakenSecret covers a node with a newer secret, which may name an even
// newer CA.
func TestNoCAIsTakenFromAnOvertakenSecret(t *testing.T) {
	t.Parallel()
	to := certified(t)
	to.secrets["main"].TLS.Authority = fleet.Authority{Chain: "yours", Generation: 1}
	to.W.Groups["main"].Certified.Authority = "yours"
	to.W.Reports["n3"].Report.Instances[0].SecretVersion = 9
	if s := to.step(); s.Authority != nil {
		t.Errorf("while n3 is ahead: %+v", s)
	}
	if s := to.step(); s.Authority == nil {
		t.Errorf("when nobody is: %+v", s)
	}
}

func TestOfEqualOffersTheFirstNodesIsTaken(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	kept := to.secrets["main"]
	kept.Version = 4
	for node := range to.W.Reports {
		to.offers(node, kept)
	}
	if s := to.step(); len(s.Events) != 1 || s.Events[0].Node != "n1" {
		t.Errorf("%+v", s.Events)
	}
}

func TestLostKeyRotationIsRecovered(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*town)
		want string
	}{
		"all secrets have the new key": {func(*town) {}, "k2"},
		"the coordinator lacks it":     {func(to *town) { to.keys = []string{"k1"} }, ""},
		"nothing was lost":             {func(to *town) { to.W.Control.Recipient = "k2" }, ""},
		"no key was ever recorded":     {func(to *town) { to.W.Control.Recipient = "" }, ""},
		"there is no group":            {func(to *town) { clear(to.W.Groups) }, ""},
		"a secret has the old key": {func(to *town) {
			to.W.Groups["more"], to.secrets["more"] = fleet.Group{Name: "more"}, fleet.Secret{Recipient: "k1"}
		}, ""},
		"a rotation is under way": {func(to *town) { to.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k1"}) }, ""},
	} {
		to := newTown(t)
		sec := to.secrets["main"]
		sec.Recipient = "k2"
		to.secrets["main"] = sec
		c.edit(to)
		kind, _ := rotation.Kinds().Of(fleet.OperationRotate)
		if s, due := kind.Own(to.W, operation.Options{Secrets: to}); s.Recipient != c.want || due != (c.want != "") {
			t.Errorf("%s: %v, %+v", name, due, s)
		}
	}
}
