// Package pki makes and judges the certificates of a fleet.
//
// Each group has an issuer, which lies sealed in its secret. Who can open that makes a certificate
// for itself, and needs nobody else (promise fail-static). The group trusts the issuer's own,
// self-signed certificate and nothing above it, so that OpenSSL refuses a peer of another group in the
// handshake. The fleet's CA signs the same key once more, for applications that know only the CA.
//
// Redis reads no revocation list. So a client's certificate signs itself, stands in the list of what the
// group trusts, and is revoked by being taken out.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	day = 24 * time.Hour
	// early is how long before its making a certificate is valid, for a peer whose clock is behind.
	early = time.Hour
	// caLife is that of an issuer, and of the fleet's own CA.
	caLife = 3650 * day
)

// newKey makes one that every TLS library takes. Go draws keys from the system's source alone.
func newKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the key of a certificate: %w", err)
	}
	return key, nil
}

// sign makes a certificate with a random serial number; without a parent it signs itself.
func sign(template, parent *x509.Certificate, of crypto.PublicKey, by crypto.Signer) (*x509.Certificate, error) {
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, of, by)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", template.Subject.CommonName, err)
	}
	return x509.ParseCertificate(der)
}

// tag tells two things of one name apart. OpenSSL looks among what it trusts by name alone.
func tag() string { return strings.ToLower(rand.Text()[:8]) }

// subject says whose a certificate is, so that a refusal can.
func subject(fleet, group, name string) pkix.Name {
	return pkix.Name{Organization: []string{"redfleet " + fleet}, OrganizationalUnit: []string{group}, CommonName: name}
}

// owner is the fleet and the group of a certificate; empty for one that is not redfleet's.
func owner(c *x509.Certificate) (fleet, group string) {
	fleet, ours := strings.CutPrefix(strings.Join(c.Subject.Organization, ", "), "redfleet ")
	if !ours {
		return "", ""
	}
	return fleet, strings.Join(c.Subject.OrganizationalUnit, ", ")
}

// Fingerprint names a certificate, or a chain of them: the beginning of its SHA-256.
func Fingerprint(chain ...*x509.Certificate) string {
	sum := sha256.New()
	for _, c := range chain {
		sum.Write(c.Raw)
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// PEM is how files hold certificates.
func PEM(certificates ...*x509.Certificate) string {
	var text strings.Builder
	for _, c := range certificates {
		text.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text.String()
}

func keyPEM(key crypto.PrivateKey) (string, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return "", fmt.Errorf("write the key of a certificate: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), nil
}

// Parse gives the certificates of a text in PEM, one at least, and passes over all else in it.
func Parse(text string) (found []*x509.Certificate, err error) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("its certificate number %d is damaged: %w", len(found)+1, err)
		}
		found = append(found, c)
	}
	if len(found) == 0 {
		return nil, errors.New("it holds no certificate: want PEM, from -----BEGIN CERTIFICATE----- to -----END CERTIFICATE-----")
	}
	return found, nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }
