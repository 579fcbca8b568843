package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
)

// Pin identifies the issuer of the HTTPS certificates that s signs. It lets a client that cannot read the fleet CA,
// such as a viewer, verify a daemon.
func Pin(s Signer) string { return pinOf(s.parents()[0]) }

func pinOf(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// PinnedConfig returns a client configuration that accepts only a certificate for host from the issuer with this Pin.
func PinnedConfig(pin, host string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies the peer
		VerifyConnection: func(s tls.ConnectionState) error {
			chain := s.PeerCertificates
			if len(chain) < 2 || pinOf(chain[1]) != pin {
				return errors.New("the certificate is not from the issuer that the daemon reported")
			}
			roots := x509.NewCertPool()
			roots.AddCert(chain[1])
			_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
			return err
		},
	}
}
