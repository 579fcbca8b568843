package pki

import (
	"crypto/x509"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// NewClient generates a client certificate and key in PEM. The certificate is trusted once the
// group's secret lists it. Its common name is name, which an engine can map to an ACL user.
func (t *Trust) NewClient(name string, life time.Duration, now time.Time) (listed fleet.ClientCertificate, key string, err error) {
	private, err := newKey()
	if err != nil {
		return listed, "", err
	}
	// The certificate can neither sign others nor impersonate a server. KeyUsage is omitted because
	// OpenSSL 1.1.1 would then not accept it as self-signed.
	template := &x509.Certificate{Subject: subject(t.record.Authority.Fleet, t.group, name), NotBefore: now.Add(-backdate), NotAfter: now.Add(life),
		BasicConstraintsValid: true, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	template.Subject.SerialNumber = randomSuffix()
	c, err := sign(template, nil, private.Public(), private)
	if err != nil {
		return listed, "", err
	}
	key, err = keyPEM(private)
	return fleet.ClientCertificate{ID: Fingerprint(c), Name: name, Ends: c.NotAfter, PEM: PEM(c)}, key, err
}
