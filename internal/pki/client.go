package pki

import (
	"crypto/x509"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// NewClient makes the certificate of an application and its key, in PEM. It counts once the group's
// secret lists it. Its common name is the name, which an engine can take for an ACL user's.
func (t *Trust) NewClient(name string, life time.Duration, now time.Time) (listed fleet.ClientCertificate, key string, err error) {
	private, err := newKey()
	if err != nil {
		return listed, "", err
	}
	// No CA, and not for servers: it vouches for nobody, and cannot pose as a master. With a key usage,
	// OpenSSL 1.1.1 would not take it as its own issuer.
	template := &x509.Certificate{Subject: subject(t.record.Authority.Fleet, t.group, name), NotBefore: now.Add(-early), NotAfter: now.Add(life),
		BasicConstraintsValid: true, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	template.Subject.SerialNumber = tag()
	c, err := sign(template, nil, private.Public(), private)
	if err != nil {
		return listed, "", err
	}
	key, err = keyPEM(private)
	return fleet.ClientCertificate{ID: Fingerprint(c), Name: name, Ends: c.NotAfter, PEM: PEM(c)}, key, err
}
