package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Trust is what anybody may know of a group's certificates. It needs no key.
type Trust struct {
	group  string
	record *fleet.Certificates
	// issuers are the trusted ones, the one that signs first. chain leads from that one to the fleet's CA, which ca is.
	issuers, chain []*x509.Certificate
	ca             *x509.Certificate
	Clients        []Client
}

// Client is a certificate that was issued for an application.
type Client struct {
	*x509.Certificate
	Revoked time.Time
}

// ErrNone: the group has never had TLS.
var ErrNone = errors.New("it has no certificates; it gets them with tls = \"both\" or \"on\" in its spec")

// Read takes it from a group's secret.
func Read(sec fleet.Secret) (*Trust, error) {
	if sec.TLS == nil {
		return nil, fmt.Errorf("group %s: %w", sec.Group, ErrNone)
	}
	var damaged error
	parse := func(text string) []*x509.Certificate {
		found, err := Parse(text)
		damaged = errors.Join(damaged, err)
		return found
	}
	t := &Trust{group: sec.Group, record: sec.TLS, issuers: parse(sec.TLS.Issuer.Own), chain: parse(sec.TLS.Issuer.Crossed)}
	for _, i := range sec.TLS.Issuers() {
		if i != &sec.TLS.Issuer {
			t.issuers = append(t.issuers, parse(i.Own)...)
		}
	}
	for _, c := range sec.TLS.Clients {
		for _, found := range parse(c.PEM) {
			t.Clients = append(t.Clients, Client{found, c.Revoked})
		}
	}
	above := parse(sec.TLS.Authority.Chain)
	if damaged != nil {
		return nil, fmt.Errorf("the certificates in the secret of group %s: %w", sec.Group, damaged)
	}
	t.ca = above[0]
	t.chain = append(t.chain, slices.DeleteFunc(above, selfSigned)...)
	return t, nil
}

func selfSigned(c *x509.Certificate) bool { return slices.Equal(c.RawSubject, c.RawIssuer) }

// Issuers are the group's own CAs: who trusts only these takes no server of another group.
func (t *Trust) Issuers() []*x509.Certificate { return t.issuers }

// anchors are all that the group's instances trust.
func (t *Trust) anchors() []*x509.Certificate {
	all := slices.Clone(t.issuers)
	for _, c := range t.Clients {
		if c.Revoked.IsZero() {
			all = append(all, c.Certificate)
		}
	}
	return all
}

// Summary is for the group's record.
func (t *Trust) Summary() *fleet.Certified {
	s := &fleet.Certified{CertificatesSpec: t.record.CertificatesSpec, Authority: Fingerprint(t.ca), Ends: ends(t.chain),
		Changed: t.record.Changed, Withdrawn: t.record.Withdrawn, TwoIssuers: len(t.issuers) > 1}
	for _, c := range t.Clients {
		if name := c.Subject.CommonName; c.Revoked.IsZero() && c.NotAfter.After(s.Clients[name]) {
			if s.Clients == nil {
				s.Clients = map[string]time.Time{}
			}
			s.Clients[name] = c.NotAfter
		}
	}
	return s
}

// Reason is why a certificate is refused, as a word for programs.
type Reason string

// The reasons.
const (
	Revoked    Reason = "revoked"
	Ended      Reason = "ended"
	NotYet     Reason = "not-yet-valid"
	OtherGroup Reason = "other-group"
	OtherFleet Reason = "other-fleet"
	Unknown    Reason = "unknown"
	WrongUse   Reason = "wrong-use"
)

// Refusal is why a group does not take a certificate.
type Refusal struct {
	Reason Reason
	// Says goes on from "the certificate".
	Says string
}

// Error is a sentence.
func (r *Refusal) Error() string { return "the certificate " + r.Says }

func refuse(why Reason, format string, a ...any) *Refusal {
	return &Refusal{Reason: why, Says: fmt.Sprintf(format, a...)}
}

// Judge says why the group's instances refuse a certificate for this use; nil where they take it.
// What a certificate says of itself only chooses the words of a refusal.
func (t *Trust) Judge(c *x509.Certificate, use x509.ExtKeyUsage, now time.Time) *Refusal {
	listed := slices.IndexFunc(t.Clients, func(client Client) bool { return client.Equal(c) })
	issuer := slices.IndexFunc(t.issuers, func(i *x509.Certificate) bool { return c.CheckSignatureFrom(i) == nil })
	switch {
	case listed < 0 && issuer < 0:
		return t.stranger(c, now)
	case listed >= 0 && !t.Clients[listed].Revoked.IsZero():
		return refuse(Revoked, "was revoked at %s", stamp(t.Clients[listed].Revoked))
	case now.After(c.NotAfter):
		return refuse(Ended, "has ended, at %s", stamp(c.NotAfter))
	case now.Before(c.NotBefore):
		return refuse(NotYet, "is valid only from %s; are the clocks right?", stamp(c.NotBefore))
	case issuer >= 0 && now.After(t.issuers[issuer].NotAfter):
		return refuse(Ended, "has ended with its issuer, at %s", stamp(t.issuers[issuer].NotAfter))
	case !slices.Contains(c.ExtKeyUsage, use):
		return refuse(WrongUse, "is of this group, and not for this end of a connection")
	}
	return nil
}

func (t *Trust) stranger(c *x509.Certificate, now time.Time) *Refusal {
	switch of, group := owner(c); {
	case of == "":
		return refuse(Unknown, "was not made by redfleet: its issuer is %.100q", c.Issuer)
	case of != t.record.Authority.Fleet:
		return refuse(OtherFleet, "is of another fleet: of %.80q, and this is %q", of, t.record.Authority.Fleet)
	case group != t.group:
		return refuse(OtherGroup, "is of another group: of %.80q, and this is %q", group, t.group)
	case now.After(c.NotAfter): // the list forgets those
		return refuse(Ended, "has ended, at %s", stamp(c.NotAfter))
	case selfSigned(c):
		return refuse(Unknown, "is not among those that were issued for the clients of group %s", t.group)
	}
	return refuse(Revoked, "was revoked with its issuer: group %s has another one", t.group)
}
