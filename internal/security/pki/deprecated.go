package pki

import (
	"crypto/x509"
	"time"
)

// Heed calls [Issuer.TrustNewer]. Exported types of other packages expose it.
//
// Deprecated: Use TrustNewer.
func (i *Issuer) Heed(newer *Trust) { i.TrustNewer(newer) }

// Deprecated: Use Validate.
func (t *Trust) Judge(c *x509.Certificate, use x509.ExtKeyUsage, now time.Time) *Refusal {
	return t.Validate(c, use, now)
}
