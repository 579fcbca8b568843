// Package pki issues and verifies a fleet's certificates.
//
// Each group has an issuer, stored encrypted in its secret. Any node that can decrypt it issues its
// own certificates offline (promise fail-static). The group trusts the issuer's self-signed
// certificate and not the fleet CA, so OpenSSL rejects peers of other groups in the handshake. The
// fleet CA cross-signs the issuer for applications that trust only the CA.
//
// The servers of a group with a second site also trust that site's group issuer; see site.go.
//
// Redis reads no revocation list. Client certificates are therefore self-signed, trusted
// individually, and revoked by removal from the trust list.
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
	// backdate backdates NotBefore to allow for clock skew.
	backdate = time.Hour
	// caLife is the lifetime of issuers and generated fleet CAs.
	caLife = 3650 * day
)

// newKey generates a P-256 key, which all TLS libraries support. Go always uses the system's random
// source.
func newKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating a certificate key: %w", err)
	}
	return key, nil
}

// sign creates a certificate with a random serial number. It is self-signed if parent is nil.
func sign(template, parent *x509.Certificate, of crypto.PublicKey, by crypto.Signer) (*x509.Certificate, error) {
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, of, by)
	if err != nil {
		return nil, fmt.Errorf("signing the certificate of %s: %w", template.Subject.CommonName, err)
	}
	return x509.ParseCertificate(der)
}

// randomSuffix returns a random suffix that makes subjects unique. OpenSSL looks up trusted certificates by
// name only.
func randomSuffix() string { return strings.ToLower(rand.Text()[:8]) }

// subject returns a name that includes the fleet and group, for error messages.
func subject(fleet, group, name string) pkix.Name {
	return pkix.Name{Organization: []string{"redfleet " + fleet}, OrganizationalUnit: []string{group}, CommonName: name}
}

// ownerOf returns a certificate's fleet and group, or "" if redfleet did not issue it.
func ownerOf(c *x509.Certificate) (fleet, group string) {
	fleet, ours := strings.CutPrefix(strings.Join(c.Subject.Organization, ", "), "redfleet ")
	if !ours {
		return "", ""
	}
	return fleet, strings.Join(c.Subject.OrganizationalUnit, ", ")
}

// Fingerprint returns the truncated SHA-256 of a certificate or chain, in hex.
func Fingerprint(chain ...*x509.Certificate) string {
	sum := sha256.New()
	for _, c := range chain {
		sum.Write(c.Raw)
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// PEM encodes certificates as PEM.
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
		return "", fmt.Errorf("encoding a certificate key: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), nil
}

// Parse returns the certificates in PEM text, skipping other blocks. It fails if there are none.
func Parse(text string) (found []*x509.Certificate, err error) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate number %d is damaged: %w", len(found)+1, err)
		}
		found = append(found, c)
	}
	if len(found) == 0 {
		return nil, errors.New("no certificate found: expected PEM, from -----BEGIN CERTIFICATE----- to -----END CERTIFICATE-----")
	}
	return found, nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }
