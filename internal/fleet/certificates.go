package fleet

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// How long the certificates of servers and of redfleet's own programs live.
const (
	DefaultCertificateLife = Period(14 * 24 * time.Hour)
	LeastCertificateLife   = Period(time.Minute)
	MostCertificateLife    = Period(365 * 24 * time.Hour)
)

// CertificatesSpec is what a group's spec says of its certificates.
type CertificatesSpec struct {
	// Life is how long one lives; 0 is DefaultCertificateLife.
	Life Period `toml:"life,omitzero" json:"life,omitempty"`
	// Names are host names and addresses that each has beside its machine's.
	Names []string `toml:"names,omitempty" json:"names,omitempty"`
}

// CertificatesOf is what a group's certificates are made by: with the names of its service in Consul's DNS, which come last.
func (r SpecRecord) CertificatesOf(g GroupSpec) CertificatesSpec {
	c, service := g.Certificates, r.Of(g).Spec.WithDefaults().Groups[0].Service
	return CertificatesSpec{Life: cmp.Or(c.Life, DefaultCertificateLife),
		Names: slices.Concat(c.Names, []string{service + ".service.consul", "*." + service + ".service.consul"})}
}

// AsSpecified takes that back.
func (c CertificatesSpec) AsSpecified() (spec CertificatesSpec) {
	if c.Life != DefaultCertificateLife {
		spec.Life = c.Life
	}
	spec.Names = append(spec.Names, c.Names[:max(0, len(c.Names)-2)]...)
	return spec
}

// Equal tells whether both say the same.
func (c CertificatesSpec) Equal(d CertificatesSpec) bool {
	return c.Life == d.Life && slices.Equal(c.Names, d.Names)
}

// Authority is the fleet's CA. The lease holder makes one when it is first needed; `redfleet tls use-ca` brings the user's.
type Authority struct {
	Format int `json:"format"`
	// Fleet is how certificates name the fleet: with a tag, since two fleets can have one name.
	Fleet string `json:"fleet"`
	// Chain is its certificate in PEM, then those above it.
	Chain string `json:"chain"`
	// Key is sealed for Recipient, the fleet's key, and never for a machine's: it signs for every group.
	Key       string `json:"key"`
	Recipient string `json:"recipient"`
	// Generation counts the CAs that the fleet was given, so that the later of two is known after a restore.
	Generation int `json:"generation,omitempty"`
}

// Authority is written by the lease holder. It lies among the secrets, under a name that no group can have.
func (k Keys) Authority() string { return k.Secret(".authority") }

// Certificates are the part of a group's secret from which its certificates are made.
type Certificates struct {
	CertificatesSpec
	// Authority has signed the issuers. It is a copy, from which a Consul that lost the fleet's gets it back.
	Authority Authority `json:"authority"`
	// Issuer signs. While it is replaced one more is trusted: Next before it signs, Former afterwards.
	Issuer Issuer `json:"issuer"`
	Next   Issuer `json:"next,omitzero"`
	Former Issuer `json:"former,omitzero"`
	// Grace is that of the replacement, for the case that its operation is lost.
	Grace   Duration            `json:"grace,omitempty"`
	Clients []ClientCertificate `json:"clients,omitempty"`
	// Changed is the last version of the secret that changed any of this. Withdrawn is the last that did
	// more than add to whom the group trusts: a sentinel takes that only at its start.
	Changed   int `json:"changed"`
	Withdrawn int `json:"withdrawn"`
}

// Issuer is a CA of one group.
type Issuer struct {
	// Own is its certificate as it signed it itself, which the group trusts; Crossed as the fleet's CA did. Both are PEM.
	Own     string `json:"own"`
	Crossed string `json:"crossed"`
	// Key is sealed as a password is.
	Key string `json:"key"`
}

// ClientCertificate is one that the group trusts by itself, until it is revoked.
type ClientCertificate struct {
	// ID is its fingerprint. PEM is dropped when it is revoked, the rest once it has ended.
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Ends    time.Time `json:"ends"`
	PEM     string    `json:"pem,omitempty"`
	Revoked time.Time `json:"revoked,omitzero"`
}

// Issuers are those that the group trusts, the one that signs first.
func (c *Certificates) Issuers() []*Issuer {
	return slices.DeleteFunc([]*Issuer{&c.Issuer, &c.Next, &c.Former}, func(i *Issuer) bool { return i.Own == "" })
}

// Clone is a copy that may be changed; nil of nil.
func (c *Certificates) Clone() *Certificates {
	if c == nil {
		return nil
	}
	d := *c
	d.Clients = slices.Clone(c.Clients)
	return &d
}

// Certified is what a group's record tells of the Certificates in its secret.
type Certified struct {
	CertificatesSpec
	// Authority is the fingerprint of the chain of the fleet's CA that has signed its issuer, Ends when that signature or the CA does.
	Authority string    `json:"authority"`
	Ends      time.Time `json:"ends"`
	Changed   int       `json:"changed"`
	// TwoIssuers: one is being replaced.
	TwoIssuers bool `json:"two_issuers,omitempty"`
	// Clients is, by name, when the last certificate of each ends that is not revoked.
	Clients map[string]time.Time `json:"clients,omitempty"`
}

// CertificateReport is the certificate that an instance shows to who connects.
type CertificateReport struct {
	// Has is the last Changed of its group's certificates that the instance goes by.
	Has  int       `json:"has,omitempty"`
	Ends time.Time `json:"ends,omitzero"`
	// Refused says why the group's peers do not take it.
	Refused string `json:"refused,omitempty"`
	// Due: it is to get another one, which a sentinel does by a restart.
	Due bool `json:"due,omitempty"`
	// Problem says why it did not get one.
	Problem string `json:"problem,omitempty"`
}

// CertificateStatus says when a certificate of a group ends.
type CertificateStatus struct {
	// Of is one of the words below. Name is the instance with its node, the client, or the CA's fingerprint.
	Of   string    `json:"of"`
	Name string    `json:"name"`
	Ends time.Time `json:"ends"`
	// Soon: somebody has to see to it.
	Soon bool `json:"soon"`
}

// Whose a certificate is.
const (
	OfInstance  = "instance"
	OfClient    = "client"
	OfAuthority = "ca"
)

// The kinds of request that change a group's certificates.
const (
	// RequestCertify changes whom it trusts, or how its certificates are made.
	RequestCertify RequestKind = "certificates"
	// RequestNewIssuer replaces its issuer, with two trusted ones in between. Its Rotation has Grace and Without.
	RequestNewIssuer RequestKind = "rotate-issuer"
)

// Certify is what a RequestCertify asks for; nothing, in one that the coordinator began.
type Certify struct {
	Add ClientCertificate `json:"add,omitzero"`
	// Revoke are ids.
	Revoke []string `json:"revoke,omitempty"`
	// Authority is the user's CA; its key stays only until the fleet's record has it.
	Authority Authority `json:"authority,omitzero"`
}

// NoCertificates says that a group has never had TLS.
func NoCertificates(group string) string {
	return "group " + group + ` has no certificates; it gets them with tls = "both" or "on" in its spec`
}

// certificates judges what a spec says of them.
func (v *validator) certificates(path string, c CertificatesSpec) {
	if c.Life != 0 && (c.Life < LeastCertificateLife || c.Life > MostCertificateLife) {
		v.errorf(path+".life", "a certificate lives from %s to %s, not %s", LeastCertificateLife, MostCertificateLife, c.Life)
	}
	for _, name := range c.Names {
		if !CertifiableHost(name) {
			v.errorf(path+".names", "%q is no address and no host name; write it as 10.0.0.50, redis.example.com or *.example.com, without a port", name)
		}
	}
}

// CertifiableHost: a certificate can be for it.
func CertifiableHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Zone() == "" && !ip.IsUnspecified()
	}
	foreign := func(r rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789-_", r) }
	labels := strings.Split(strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(host), "*."), "."), ".")
	return len(host) <= 253 && !slices.ContainsFunc(labels, func(l string) bool { return l == "" || len(l) > 63 || strings.ContainsFunc(l, foreign) })
}
