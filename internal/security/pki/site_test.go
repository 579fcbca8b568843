package pki

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func (g *group) trust(other *group) {
	g.change(func(c *fleet.Certificates) { c.SiteTrust = PEM(other.issuer().Trust().Issuers()...) })
}

func TestWhomASiteAccepts(t *testing.T) {
	t.Parallel()
	home, away, now := newFleet(), newFleet(), time.Now()
	want := func(text string, peer *group, at time.Time) {
		t.Helper()
		got := "accepted"
		if why := home.issuer().Trust().validateSite(peer.machine(at).Leaf, now); why != nil {
			got = why.Message
		}
		if !strings.Contains(got, text) {
			t.Errorf("want %q, got %q", text, got)
		}
	}
	want("is not trusted by this site", away, now)
	home.trust(away)
	want("the other site does not trust this one", away, now)
	away.trust(home)
	want("accepted", away, now)
	want("accepted", home, now)
	want("expired", away, now.Add(-2*time.Hour))
	want("another fleet", away.companion("other"), now)
	want("another group", home.companion("other"), now)
	want("is not trusted by this site", away.companion("main"), now) // the same fleet CA is not enough

	if home.issuer().Trust().Validate(away.machine(now).Leaf, x509.ExtKeyUsageServerAuth, now) == nil {
		t.Error("a proxy or a switchover would accept the other site's server")
	}
	for kind, trusts := range map[fleet.Kind]bool{fleet.KindRedis: true, fleet.KindSentinel: false} {
		text := string(errtest.Value(os.ReadFile(filepath.Join(home.holder(t, kind).Dir, TrustFile))))
		if strings.Contains(text, away.sec.TLS.Issuer.Own) != trusts {
			t.Errorf("a %s trusts the other site: %t", kind, !trusts)
		}
	}
}

func TestASiteShowsWhetherItTrustsANewIssuer(t *testing.T) {
	t.Parallel()
	home, away, now := newFleet(), newFleet(), time.Now()
	home.trust(away)
	away.trust(home)
	if version := home.issuer().Trust().AwaitsSite(); version != 0 {
		t.Errorf("version %d waits without a rotation", version)
	}
	home.change(func(c *fleet.Certificates) {
		c.Next = errtest.Value(home.ca.NewIssuer("main", home.key.Recipient(), now))
	})
	trust, before := home.issuer().Trust(), away.machine(now).Leaf
	away.trust(home)
	if trust.AwaitsSite() != home.sec.TLS.Changed || trust.AllAcceptedBy(before) || !trust.AllAcceptedBy(away.machine(now).Leaf) {
		t.Errorf("version %d waits; before the update, the other site was %q", trust.AwaitsSite(), before.Subject)
	}
}

func TestParseSite(t *testing.T) {
	t.Parallel()
	g := newFleet()
	own := g.sec.TLS.Issuer.Own
	for _, tc := range []struct{ name, text, problem string }{
		{"an issuer", own, ""},
		{"indented", "\n  " + strings.ReplaceAll(own, "\n", "\r\n\t "), ""},
		{"a path", "/root/other.pem", "no certificate found"},
		{"the fleet CA", g.ca.Record.Chain, "not a group's issuer"},
		{"a server's", PEM(g.machine(time.Now()).Leaf), "not a group's issuer"},
		{"another group's", own + g.companion("other").sec.TLS.Issuer.Own, `group "other"`},
		{"with a key", own + errtest.Value(keyPEM(g.ca.key)), "contains a key"},
		{"truncated", own + own[:100], "incomplete"},
	} {
		if _, err := ParseSite("main", tc.text); (err == nil) != (tc.problem == "") || err != nil && !strings.Contains(err.Error(), tc.problem) {
			t.Errorf("%s: want %q, got %v", tc.name, tc.problem, err)
		}
	}
}
