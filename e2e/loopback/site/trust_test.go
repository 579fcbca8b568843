//go:build long

package site

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestSitesMoveToTLSLong takes a plaintext pair to TLS as documented, and checks that `site status`
// names each mistake on the way. Removing the trust then disconnects the sites.
func TestSitesMoveToTLSLong(t *testing.T) {
	t.Parallel()
	const keys = withSentinels + withUser
	p := newPair(t, 3, keys+"\nown_users = true", nil)
	home, away := p.home, p.away
	away.write(keys, home, true)
	away.apply() // only home has internal users
	p.fullSyncs(home)
	p.fullSyncs(away)
	p.plannedSwitch("mixed-users-there", home, away)
	p.plannedSwitch("mixed-users-back", away, home)
	p.checkCapture()
	away.write(keys+"\nown_users = true", home, true)
	away.apply()
	away.waitSiteState(fleet.SiteStandby)

	for _, l := range []*location{home, away} {
		l.keys = keys + withTLS
		l.Fails("tls cannot change", "apply", l.spec(), "--yes")
	}
	away.removeGroup()
	home.write(keys+withTLS, nil, false)
	home.apply()
	home.readIssuer()
	home.write(keys+withTLS, away, false)
	home.apply()

	p.link.capture.found.Clear() // not even a standby without TLS may send the password
	away.write(keys, home, true)
	away.Run("apply", away.spec(), "--yes")
	away.WaitFor(waitLimit, "the agents report the mismatch", func(a fleet.Assessment) bool {
		return strings.Contains(a.Reason, "both sites need the same tls setting")
	})
	away.awaitStatus("uses TLS, but this site does not")
	home.awaitStatus("does not use TLS, but this site does")
	away.removeGroup()

	away.write(keys+withTLS, home, true)
	away.trust = home.Run("tls", "ca")
	away.Fails("is not a group's issuer", "apply", away.spec(), "--yes")
	away.trustOther("--initial-master", "n1") // the last group's files have no replication ID
	away.readIssuer()
	away.awaitStatus("the other site does not trust this one")
	home.awaitStatus("is not trusted by this site")
	away.Fails("the other site does not trust this one", "site", "promote", "main", "--yes")
	home.trustOther()
	away.waitSiteState(fleet.SiteStandby)
	p.fullSyncs(home)
	p.fullSyncs(away)
	p.plannedSwitch("moved-to-tls", home, away)
	p.checkCapture()

	away.trust = ""
	away.Run("apply", away.spec(), "--yes")
	home.WaitFor(waitLimit, "removing the issuer closes all connections", func(a fleet.Assessment) bool {
		return a.Site.Reached == 0 && !slices.ContainsFunc(home.all(), func(n int) bool {
			s := home.send(n)
			return s.Link && s.Follows.Port != home.addr(n).Port
		})
	})
}

func (l *location) removeGroup() {
	l.t.Helper()
	l.Run("group", "remove", "main", "--yes")
	l.WaitState("the group is removed", func(state fleet.State) bool { return len(state.Groups)+len(operation.Open(state)) == 0 })
}

// awaitStatus waits until `site status` prints text.
func (l *location) awaitStatus(text string) {
	l.t.Helper()
	var last fleettest.Result
	defer func() { l.t.Logf("%s: %s", l.name, last) }()
	waittest.For(l.t, waitLimit, l.name+" reports: "+text, func() bool {
		last = l.Try("site", "status", "main")
		return last.Contains(text)
	})
}

// TestSitesReplaceSecretsLong replaces both issuers at once, a fleet CA and a user's password. The
// sites must still connect afterwards, and a proxy must serve the user at the promoted one.
func TestSitesReplaceSecretsLong(t *testing.T) {
	t.Parallel()
	p := newPair(t, 3, withSentinels+withTLS+withUser, nil)
	home, away := p.home, p.away
	both := []*location{home, away}
	away.apply()
	away.StartProxy(away.KeyFile(), func(c *specfile.ProxyConfig) { c.TLS = fleet.TLSBoth })
	for _, l := range both {
		l.Run("tls", "new-issuer", "main", "--grace", "0", "--yes")
	}
	for _, l := range both {
		l.WaitState("the rotation waits for the other site", func(state fleet.State) bool {
			return slices.ContainsFunc(operation.Open(state), func(op fleet.Operation) bool {
				return op.Waits == "waiting for the other site to trust the new issuer: "+fleet.UpdateTrust("main")
			})
		})
	}
	for range 2 { // to add the new issuer, then to drop the old one
		for _, l := range both {
			l.trustOther()
		}
		for _, l := range both {
			l.WaitState("the trust and the issuer are updated", func(state fleet.State) bool {
				c := state.Groups["main"].Certified
				return len(operation.Open(state)) == 0 && !c.TwoIssuers && c.SiteTrust == l.trust+"\n"
			})
			l.readIssuer()
		}
	}
	ca := exec.CommandContext(t.Context(), "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=own",
		"-addext", "keyUsage=keyCertSign", "-out", "own.pem", "-keyout", "own.key")
	ca.Dir = away.Dir
	fleettest.Exec(ca).Must(t)
	away.Run("tls", "use-ca", "own.pem", "own.key", "--yes", "--wait")
	const next = "the-shop-has-another-one-0123456789"
	for _, l := range both {
		l.Run("credentials", "rotate", "main", "--user", "shop", "--password-file", l.WriteFile("next", next),
			"--grace", "1h", "--yes", "--wait")
	}

	away.PowerOff(1) // so that replication needs a new handshake
	away.start(1)
	p.awaitSync(home, away, away.all()...)
	away.waitSiteState(fleet.SiteStandby)
	p.fullSyncs(home)
	p.fullSyncs(away)
	p.plannedSwitch("secrets-replaced", home, away)
	c := redis.Network{Dialer: away.network().Dialer, User: "shop"}.Server(fleet.Addr{Host: away.Host(9), Port: 7379}, next)
	defer c.Close()
	waittest.For(t, waitLimit, "the proxy serves the user", func() bool { return c.Set(t.Context(), "w:proxy", "value") == nil })
}
