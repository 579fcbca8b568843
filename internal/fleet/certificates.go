package fleet

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Lifetime of the certificates of servers and redfleet's own components.
const (
	DefaultCertificateLife = Period(14 * 24 * time.Hour)
	MinCertificateLife     = Period(time.Minute)
	MaxCertificateLife     = Period(365 * 24 * time.Hour)
)

// CertificatesSpec holds a group's certificate settings.
type CertificatesSpec struct {
	// Life is the lifetime of instance certificates, from 1m to 365d. Default: `"14d"`.
	Life Period `toml:"life,omitzero" json:"life,omitempty"`
	// Names is the list of additional host names, wildcard names and IP addresses to include in the
	// certificates.
	Names []string `toml:"names,omitempty" json:"names,omitempty"`
	// SiteTrust is a copy of SiteSpec.Trust, made by CertificatesOf.
	SiteTrust string `toml:"-" json:"site_trust,omitempty"`
}

// CertificatesOf returns a group's effective certificate settings. The service's Consul DNS names
// come last in Names.
func (r SpecRecord) CertificatesOf(g GroupSpec) CertificatesSpec {
	c, service := g.Certificates, r.Of(g).Spec.WithDefaults().Groups[0].Service
	return CertificatesSpec{Life: cmp.Or(c.Life, DefaultCertificateLife), SiteTrust: cmp.Or(g.Site, &SiteSpec{}).Trust,
		Names: slices.Concat(c.Names, []string{service + ".service.consul", "*." + service + ".service.consul"})}
}

// AsSpecified reverses CertificatesOf.
func (c CertificatesSpec) AsSpecified() (spec CertificatesSpec) {
	if c.Life != DefaultCertificateLife {
		spec.Life = c.Life
	}
	spec.Names = append(spec.Names, c.Names[:max(0, len(c.Names)-2)]...)
	return spec
}

// Equal reports whether c and d are equal.
func (c CertificatesSpec) Equal(d CertificatesSpec) bool {
	return c.Life == d.Life && slices.Equal(c.Names, d.Names) && c.SiteTrust == d.SiteTrust
}

// Authority is the fleet CA. The leader creates it on first use, or `redfleet tls use-ca` installs
// the user's.
type Authority struct {
	Format int `json:"format"`
	// Fleet is the fleet's name in certificates. It includes a tag, since fleet names are not
	// unique.
	Fleet string `json:"fleet"`
	// Chain is the CA certificate followed by its parents, in PEM.
	Chain string `json:"chain"`
	// Key is encrypted for Recipient, the fleet key. Node keys are excluded because it signs for
	// every group.
	Key       string `json:"key"`
	Recipient string `json:"recipient"`
	// Generation counts the fleet's CAs, to identify the newer one after a restore.
	Generation int `json:"generation,omitempty"`
}

// Authority returns the key of the fleet CA, written by the leader. It is stored with the secrets,
// under a name that no group can have.
func (k Keys) Authority() string { return k.Secret(".authority") }

// Certificates is the part of a group's secret used to issue certificates.
type Certificates struct {
	CertificatesSpec
	// Authority is a copy of the CA that signed the issuers, from which a lost CA record is
	// recovered.
	Authority Authority `json:"authority"`
	// Issuer signs certificates. During a rotation, Next is also trusted before the switch and
	// Former after it.
	Issuer Issuer `json:"issuer"`
	Next   Issuer `json:"next,omitzero"`
	Former Issuer `json:"former,omitzero"`
	// Grace is the rotation's grace period, kept in case the operation is lost.
	Grace   Duration            `json:"grace,omitempty"`
	Clients []ClientCertificate `json:"clients,omitempty"`
	// Adopted is set if the group was adopted with TLS.
	Adopted AdoptedTLS `json:"adopted,omitzero"`
	// Changed is the last secret version that changed this struct. Withdrawn is the last that did
	// more than add trust, which requires a sentinel restart.
	Changed   int `json:"changed"`
	Withdrawn int `json:"withdrawn"`
}

// Issuer is a CA of one group.
type Issuer struct {
	// Own is the self-signed certificate that the group trusts. Crossed is cross-signed by the
	// fleet CA. Both are PEM.
	Own     string `json:"own"`
	Crossed string `json:"crossed"`
	// Key is encrypted like a password.
	Key string `json:"key"`
}

// ClientCertificate is a certificate that the group trusts individually until it is revoked.
type ClientCertificate struct {
	// ID is the fingerprint. Ends is the expiry time, after which the entry is dropped. PEM is dropped on revocation.
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Ends    time.Time `json:"ends"`
	PEM     string    `json:"pem,omitempty"`
	Revoked time.Time `json:"revoked,omitzero"`
}

// Issuers returns the trusted issuers, starting with the active one.
func (c *Certificates) Issuers() []*Issuer {
	return slices.DeleteFunc([]*Issuer{&c.Issuer, &c.Next, &c.Former}, func(i *Issuer) bool { return i.Own == "" })
}

// Clone returns a modifiable copy, or nil if c is nil.
func (c *Certificates) Clone() *Certificates {
	if c == nil {
		return nil
	}
	d := *c
	d.Clients = slices.Clone(c.Clients)
	return &d
}

// Certified summarizes a secret's Certificates in the group record.
type Certified struct {
	CertificatesSpec
	// Authority is the fingerprint of the CA chain that signed the issuer. Ends is when that
	// signature or the CA expires.
	Authority string    `json:"authority"`
	Ends      time.Time `json:"ends"`
	Changed   int       `json:"changed"`
	// TwoIssuers is set during an issuer rotation.
	TwoIssuers bool `json:"two_issuers,omitempty"`
	// SuppliedCA is the adopted CA in PEM, while clients need it to verify the instances.
	SuppliedCA string `json:"supplied_ca,omitempty"`
	// Clients maps each client name to the latest expiry of its unrevoked certificates.
	Clients map[string]time.Time `json:"clients,omitempty"`
	// Issued lists the unrevoked client certificates, without PEM. A record of 0.6.0 has only Clients.
	Issued []ClientCertificate `json:"issued,omitempty"`
}

// CertificateReport describes the certificate that an instance presents.
type CertificateReport struct {
	// Has is the last Certificates.Changed that the instance applied.
	Has  int       `json:"has,omitempty"`
	Ends time.Time `json:"ends,omitzero"`
	// Refused is the reason why peers reject the certificate.
	Refused string `json:"refused,omitempty"`
	// Due is set if the certificate needs renewal, for which a sentinel must restart.
	Due bool `json:"due,omitempty"`
	// Supplied is set if the operator, not the agent, renews the certificate.
	Supplied bool `json:"supplied,omitempty"`
	// Problem is the reason why no certificate was issued.
	Problem string `json:"problem,omitempty"`
}

// CertificateStatus reports the expiry of one of a group's certificates.
type CertificateStatus struct {
	// Of is `instance`, `client` or `ca`. Name is the instance and its node, the client, or the CA fingerprint. Ends is
	// the expiry time.
	Of   string    `json:"of"`
	Name string    `json:"name"`
	Ends time.Time `json:"ends"`
	// Soon is set if an operator needs to act.
	Soon bool `json:"soon"`
	// Expired is set once the expiry time has passed.
	Expired bool `json:"expired,omitempty"`
	// ID identifies a client certificate, as in `tls list`. Replaced is set if another one with the same name expires
	// later.
	ID       string `json:"id,omitempty"`
	Replaced bool   `json:"replaced,omitempty"`
}

// Values of CertificateStatus.Of.
const (
	OfInstance  = "instance"
	OfClient    = "client"
	OfAuthority = "ca"
)

// The kinds of request that change a group's certificates.
const (
	// OperationCertify changes the trusted certificates or the certificate settings.
	OperationCertify OperationKind = "certificates"
	// OperationNewIssuer replaces the issuer, trusting both for a time. It uses Rotation.Grace and
	// Rotation.Without.
	OperationNewIssuer OperationKind = "rotate-issuer"
)

// Certify holds the parameters of an OperationCertify. It is empty if the coordinator started the
// operation.
type Certify struct {
	Add ClientCertificate `json:"add,omitzero" view:"own"`
	// Revoke lists certificate IDs.
	Revoke []string `json:"revoke,omitempty" view:"own"`
	// Authority is the user's CA. Its key is removed once the fleet's record has it.
	Authority Authority `json:"authority,omitzero" view:"never"`
	// Client is TLSAdoption.Client, until an OperationAdopt ends.
	Client Authority `json:"client,omitzero" view:"never"`
}

// NoCertificates returns the message for a group that never had TLS.
func NoCertificates(group string) string {
	return "group " + group + ` has no certificates; set tls = "both" or "on" in its spec to create them`
}

func (v *validator) certificates(path string, c CertificatesSpec) {
	if c.Life != 0 && (c.Life < MinCertificateLife || c.Life > MaxCertificateLife) {
		v.errorf(path+".life", "the certificate lifetime must be from %q to %q, not %s", MinCertificateLife, MaxCertificateLife, c.Life)
	}
	for _, name := range c.Names {
		if !CertifiableHost(name) {
			v.errorf(path+".names", `%q is not an IP address or host name; use a value such as "10.0.0.50", "redis.example.com" or `+
				`"*.example.com", without a port`, name)
		}
	}
}

// CertifiableHost reports whether host is valid in a certificate.
func CertifiableHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Zone() == "" && !ip.IsUnspecified()
	}
	foreign := func(r rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789-_", r) }
	labels := strings.Split(strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(host), "*."), "."), ".")
	return len(host) <= 253 && !slices.ContainsFunc(labels, func(l string) bool { return l == "" || len(l) > 63 || strings.ContainsFunc(l, foreign) })
}
