// Package pkitest creates certificates as an operator's own CA would, for tests.
package pkitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Pair is a certificate with its key. Chain is the certificate followed by its intermediates. Chain and Key are PEM.
type Pair struct {
	Chain, Key string

	t       testing.TB
	cert    *x509.Certificate
	private *ecdsa.PrivateKey
	root    bool
}

// Root returns a self-signed CA.
func Root(t testing.TB) Pair { return Pair{t: t}.CA("Example Root") }

// CA returns a CA below p.
func (p Pair) CA(name string) Pair {
	return p.sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign})
}

// Leaf returns a certificate for name and, unless it is empty, the address ip. Without uses, it is valid for all.
func (p Pair) Leaf(name, ip string, uses ...x509.ExtKeyUsage) Pair {
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, ExtKeyUsage: uses}
	if ip != "" {
		c.IPAddresses = []net.IP{net.ParseIP(ip)}
	}
	return p.sign(c)
}

// Config returns the configuration of a client that trusts p, and presents own unless that is zero.
func (p Pair) Config(own Pair) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	config.RootCAs.AppendCertsFromPEM([]byte(p.Chain))
	if own.Chain != "" {
		config.Certificates = []tls.Certificate{errtest.Value(tls.X509KeyPair([]byte(own.Chain), []byte(own.Key)))}
	}
	return config
}

func (p Pair) sign(template *x509.Certificate) Pair {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	errtest.Must(p.t, err)
	created := Pair{t: p.t, private: key, root: p.cert == nil}
	if created.root {
		p.cert, p.private = template, key
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(0, 3, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, p.cert, key.Public(), p.private)
	errtest.Must(p.t, err)
	created.cert, err = x509.ParseCertificate(der)
	errtest.Must(p.t, err)
	created.Chain = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	if !p.root {
		created.Chain += p.Chain
	}
	der, err = x509.MarshalECPrivateKey(key)
	errtest.Must(p.t, err)
	created.Key = string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
	return created
}
