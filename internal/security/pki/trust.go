package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Trust holds a group's public certificate data. It needs no key.
type Trust struct {
	group  string
	record *fleet.Certificates
	// adopted lists the operator's CAs, which are also among clients.
	adopted []*x509.Certificate
	// issuers lists the trusted issuers, the active one first. chain links that issuer to the fleet
	// CA, whose fingerprint is ca.
	issuers, chain []*x509.Certificate
	ca             string
	clients        []*x509.Certificate
	// site lists the issuers of the group at the other site.
	site []*x509.Certificate
}

// Read parses the certificates in a group's secret.
func Read(sec fleet.Secret) (*Trust, error) {
	if sec.TLS == nil {
		return nil, errors.New(fleet.NoCertificates(sec.Group))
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
		if c.Revoked.IsZero() && c.Name == fleet.AdoptedCA {
			t.adopted = parse(c.PEM)
		}
		if c.Revoked.IsZero() {
			t.clients = append(t.clients, parse(c.PEM)...)
		}
	}
	if sec.TLS.SiteTrust != "" {
		t.site = parse(unindent(sec.TLS.SiteTrust))
	}
	above := parse(sec.TLS.Authority.Chain)
	if damaged != nil {
		return nil, fmt.Errorf("the certificates in the secret of group %s: %w", sec.Group, damaged)
	}
	t.ca = Fingerprint(above...)
	t.chain = append(t.chain, slices.DeleteFunc(above, selfSigned)...)
	return t, nil
}

func selfSigned(c *x509.Certificate) bool { return slices.Equal(c.RawSubject, c.RawIssuer) }

// Issuers returns the group's CAs. A client that trusts only these rejects other groups' servers.
func (t *Trust) Issuers() []*x509.Certificate { return t.issuers }

// anchors returns all certificates that an instance trusts. Sentinels never talk to the other site,
// and so need no restart when its issuer changes.
func (t *Trust) anchors(kind fleet.Kind) []*x509.Certificate {
	if kind == fleet.KindSentinel {
		return slices.Concat(t.issuers, t.clients)
	}
	return slices.Concat(t.issuers, t.clients, t.site)
}

// encodeAnchors returns trusted certificates in PEM, as an instance loads them.
func (t *Trust) encodeAnchors(anchors ...*x509.Certificate) string {
	var text strings.Builder
	for _, c := range anchors {
		if !t.acceptsAdoptedServers() && slices.ContainsFunc(t.adopted, c.Equal) {
			text.WriteString(forClientsOnly(c))
		} else {
			text.WriteString(PEM(c))
		}
	}
	return text.String()
}

// Summary returns the certificate status for the group record.
func (t *Trust) Summary() *fleet.Certified {
	s := &fleet.Certified{CertificatesSpec: t.record.CertificatesSpec, Authority: t.ca, Ends: earliestExpiry(t.chain),
		Changed: t.record.Changed, TwoIssuers: len(t.issuers) > 1, SuppliedCA: t.SuppliedCA()}
	for _, c := range t.record.Clients {
		if !c.Revoked.IsZero() {
			continue
		}
		s.Issued = append(s.Issued, fleet.ClientCertificate{ID: c.ID, Name: c.Name, Ends: c.Ends})
		if c.Ends.After(s.Clients[c.Name]) {
			if s.Clients == nil {
				s.Clients = map[string]time.Time{}
			}
			s.Clients[c.Name] = c.Ends
		}
	}
	return s
}

// Reason is a machine-readable cause of a Refusal.
type Reason string

// Reasons for rejecting a certificate.
const (
	Revoked     Reason = "revoked"
	Expired     Reason = "ended"
	NotYetValid Reason = "not-yet-valid"
	OtherGroup  Reason = "other-group"
	OtherFleet  Reason = "other-fleet"
	Unknown     Reason = "unknown"
	WrongUse    Reason = "wrong-use"
	// OneSided is a server of the other site that is trusted here, but would reject this site.
	OneSided Reason = "one-sided"
)

// Refusal explains why a group rejects a certificate.
type Refusal struct {
	Reason Reason
	// Message completes a sentence that begins "the certificate".
	Message string
}

// Error returns the full sentence.
func (r *Refusal) Error() string { return "the certificate " + r.Message }

func refuse(why Reason, format string, a ...any) *Refusal {
	return &Refusal{Reason: why, Message: fmt.Sprintf(format, a...)}
}

// Validate returns why the group's instances would reject c for use, or nil if they accept it. The
// names in c affect only the explanation. Only an adopted CA needs the intermediates that came with c.
func (t *Trust) Validate(c *x509.Certificate, use x509.ExtKeyUsage, now time.Time, intermediates ...*x509.Certificate) *Refusal {
	if t.underAdoptedCA(c) && (use != x509.ExtKeyUsageServerAuth || t.acceptsAdoptedServers()) {
		return t.validateAdopted(append([]*x509.Certificate{c}, intermediates...), use, now)
	}
	issuer := slices.IndexFunc(t.issuers, func(i *x509.Certificate) bool { return c.CheckSignatureFrom(i) == nil })
	switch {
	case issuer < 0 && !slices.ContainsFunc(t.clients, c.Equal):
		return t.explainUnknown(c, now)
	case now.After(c.NotAfter):
		return refuse(Expired, "expired at %s", formatTime(c.NotAfter))
	case now.Before(c.NotBefore):
		return refuse(NotYetValid, "is not valid until %s; check the clocks", formatTime(c.NotBefore))
	case issuer >= 0 && now.After(t.issuers[issuer].NotAfter):
		return refuse(Expired, "expired with its issuer at %s", formatTime(t.issuers[issuer].NotAfter))
	case !slices.Contains(c.ExtKeyUsage, use):
		return refuse(WrongUse, "belongs to this group, but is not valid for this side of a connection")
	}
	return nil
}

func (t *Trust) explainUnknown(c *x509.Certificate, now time.Time) *Refusal {
	listed := slices.IndexFunc(t.record.Clients, func(client fleet.ClientCertificate) bool { return client.ID == Fingerprint(c) })
	switch of, group := ownerOf(c); {
	case listed >= 0:
		return refuse(Revoked, "was revoked at %s", formatTime(t.record.Clients[listed].Revoked))
	case of == "":
		return refuse(Unknown, "was not issued by redfleet: its issuer is %.100q", c.Issuer)
	case of != t.record.Authority.Fleet:
		return refuse(OtherFleet, "belongs to another fleet: %.80q, not %q", of, t.record.Authority.Fleet)
	case group != t.group:
		return refuse(OtherGroup, "belongs to another group: %.80q, not %q", group, t.group)
	case now.After(c.NotAfter): // expired certificates are dropped from the list
		return refuse(Expired, "expired at %s", formatTime(c.NotAfter))
	case selfSigned(c):
		return refuse(Unknown, "is not among the client certificates issued for group %s", t.group)
	}
	return refuse(Revoked, "was revoked with its issuer: group %s has a different issuer", t.group)
}
