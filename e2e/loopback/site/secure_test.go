//go:build long

package site

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
)

const (
	userFile     = "shop.pass"
	userPassword = "of-the-shop-at-both-sites-0123456789"

	withTLS  = "\ntls = \"on\""
	withUser = "\nuser = [{ name = \"shop\", password = { file = \"./" + userFile + "\" }, " +
		`commands = ["+set", "+info", "+ping"], keys = ["~w:*"] }]`
)

// inBothModes runs a test in plaintext, and with TLS, a named user and internal users. security is
// TOML for both groups.
func inBothModes(t *testing.T, test func(t *testing.T, security string)) {
	t.Parallel()
	for name, security := range map[string]string{"plaintext": "", "tls": withTLS + withUser} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, security)
		})
	}
}

func (s *location) secure() bool { return strings.Contains(s.keys, withTLS) }

// trustOther applies the spec with the other site's current issuers, and does not wait.
func (s *location) trustOther(flags ...string) {
	s.t.Helper()
	s.trust = s.other.Run("tls", "ca", "main")
	s.Run(append([]string{"apply", s.spec(), "--yes"}, flags...)...)
}

// readIssuer waits for the group's issuer, with which the test connects from then on.
func (s *location) readIssuer() {
	s.t.Helper()
	s.WaitState("the issuer", func(w fleet.State) bool { return w.Groups["main"].Certified != nil })
	e, _, errGet := s.Client.Get(s.t.Context(), s.Keys.Secret("main"))
	sec, errDecode := records.Decode[fleet.Secret](e.Key, e.Value)
	issuer, err := pki.DecryptIssuer(s.Key, sec)
	fleettest.Must(s.t, errors.Join(errGet, errDecode, err))
	s.config.Store(issuer.ClientConfig())
}

func (s *location) network() redis.Network {
	via := redis.Network{Dialer: &net.Dialer{}}
	if !s.secure() {
		return via
	}
	return via.Over(fleet.TLSMode{Stage: fleet.TLSOn}, s.config.Load())
}

func (s *location) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return s.network().Dialer.DialContext(ctx, network, addr)
}

func (s *location) server(n int) *redis.Server { return s.network().Server(s.addr(n), password) }

// login returns the application's AUTH command.
func (s *location) login() []byte {
	if strings.Contains(s.keys, withUser) {
		return resp.Command("AUTH", "shop", userPassword)
	}
	return resp.Command("AUTH", password)
}

// capture searches all traffic between the sites for plaintext.
type capture struct {
	bytes atomic.Int64
	found sync.Map
}

// plaintext lists a password, a probe's reply, the start of replication and a replicated value.
func plaintext() []string { return []string{password, "redis_version:", "PSYNC", "$5\r\nvalue"} }

// scan searches the next bytes of a connection. tail is the result of the previous call.
func (c *capture) scan(tail, next []byte) []byte {
	c.bytes.Add(int64(len(next)))
	all := slices.Concat(tail, next)
	for _, text := range plaintext() {
		if bytes.Contains(all, []byte(text)) {
			c.found.Store(text, true)
		}
	}
	return all[max(0, len(all)-len(password)):]
}

func (c *capture) wantNoPlaintext(t *testing.T) {
	t.Helper()
	c.found.Range(func(text, _ any) bool { t.Errorf("%q crossed in plaintext", text); return true })
}

// checkCapture checks that no plaintext has crossed with TLS. As a control, all of it must have without.
func (p *pair) checkCapture() {
	p.t.Helper()
	c, found := &p.link.capture, 0
	for _, text := range plaintext() {
		_, seen := c.found.Load(text)
		if seen == p.home.secure() {
			p.t.Errorf("%q is in the capture: %t", text, seen)
		}
		if seen {
			found++
		}
	}
	p.t.Logf("site capture tls=%t bytes=%d plaintext=%d", p.home.secure(), c.bytes.Load(), found)
}
