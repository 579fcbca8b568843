package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Two sites are separate fleets. Each trusts the other's group issuer and never its fleet CA, which
// would admit all of that fleet's groups.
//
// A certificate names the other site's issuers that its holder trusts. A client can therefore tell
// whether it would be accepted, now or after a rotation; Redis itself just closes the connection.

// ParseSite parses the trust of a group's [group.site], which must hold only that group's issuers.
// Errors never quote the text.
func ParseSite(group, text string) ([]*x509.Certificate, error) {
	found, err := Parse(unindent(text))
	if err != nil {
		return nil, err
	}
	if strings.Count(text, "-----BEGIN") != len(found) {
		return nil, errors.New("it contains a key or an incomplete certificate")
	}
	for _, c := range found {
		switch of, its := ownerOf(c); {
		case of == "" || its == "" || !c.IsCA || !selfSigned(c):
			return nil, fmt.Errorf("%.100q is not a group's issuer", c.Subject)
		case its != group:
			return nil, fmt.Errorf("it is the issuer of group %.80q", its)
		}
	}
	return found, nil
}

// unindent removes the indentation that PEM text may have in a spec.
func unindent(text string) string {
	return regexp.MustCompile(`(?m)^[ \t]+`).ReplaceAllString(text, "")
}

// SiteConfig is like ClientConfig, but also accepts the servers of the other site.
func (i *Issuer) SiteConfig() *tls.Config {
	return i.Asking(func(c *x509.Certificate) error { return asError(i.Trust().validateSite(c, time.Now())) })
}

func (t *Trust) validateSite(c *x509.Certificate, now time.Time) *Refusal {
	switch of, group := ownerOf(c); {
	case signedByAny(c, t.site) && t.acceptedBy(c, t.issuers[0]):
		return (&Trust{issuers: t.site}).Validate(c, x509.ExtKeyUsageServerAuth, now)
	case signedByAny(c, t.site):
		return refuse(OneSided, "is trusted, but the other site does not trust this one; %s", fleet.UpdateTrust(t.group))
	case of != t.record.Authority.Fleet && group == t.group && !signedByAny(c, t.issuers):
		return refuse(OtherFleet, "is not trusted by this site; set trust in this site's [group.site] to the output of "+
			"redfleet tls ca %s at the other site", t.group)
	}
	return t.Validate(c, x509.ExtKeyUsageServerAuth, now)
}

func signedByAny(c *x509.Certificate, issuers []*x509.Certificate) bool {
	return slices.ContainsFunc(issuers, func(i *x509.Certificate) bool { return c.CheckSignatureFrom(i) == nil })
}

// trustedSites returns the subject attribute that lists the other site's issuers, or nil without any.
func (t *Trust) trustedSites() []string {
	if len(t.site) == 0 {
		return nil
	}
	text := "trusts"
	for _, c := range t.site {
		text += " " + Fingerprint(c)
	}
	return []string{text}
}

// acceptedBy reports whether the holder of c, at either site, trusts one of the group's issuers.
func (t *Trust) acceptedBy(c, issuer *x509.Certificate) bool {
	return strings.Contains(strings.Join(c.Subject.Locality, " "), Fingerprint(issuer)) || signedByAny(c, t.issuers)
}

// DroppedSiteIssuer reports whether c names an issuer of the other site that is no longer trusted.
func (t *Trust) DroppedSiteIssuer(c *x509.Certificate) bool {
	list, found := strings.CutPrefix(strings.Join(c.Subject.Locality, " "), "trusts ")
	now := strings.Join(t.trustedSites(), " ")
	dropped := func(was string) bool { return !strings.Contains(now, was) }
	return found && slices.ContainsFunc(strings.Fields(list), dropped)
}

// Site returns the other site's issuers as written in the spec.
func (t *Trust) Site() string { return t.record.SiteTrust }

// AwaitsSite returns the version of the certificates if the other site has to trust a new issuer
// before it is used, and otherwise 0.
func (t *Trust) AwaitsSite() int {
	if len(t.site) == 0 || t.record.Next.Own == "" {
		return 0
	}
	return t.record.Changed
}

// AllAcceptedBy reports whether the holder of c trusts all of the group's issuers.
func (t *Trust) AllAcceptedBy(c *x509.Certificate) bool {
	return !slices.ContainsFunc(t.issuers, func(issuer *x509.Certificate) bool { return !t.acceptedBy(c, issuer) })
}
